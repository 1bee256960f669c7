// Types that all modules share. This file is not served.
import * as Answers from "./api.js";
import type english from "./words/en.js";

declare global {
  export import Api = Answers;

  /** The translations. Every language has the same keys as English. */
  type Words = typeof english;

  /** Any value that lit-html can render. */
  type View = unknown;
  type Query = Record<string, string | number | boolean | null | undefined>;
  /** The URL's query parameters, or the fields of a dialog, by name. */
  type Values = Record<string, string>;
  type On<T> = { currentTarget: T };

  /** An error from the server. The status is 0 if the server did not respond. */
  type Failure = Fault & { status: number; code: string };
  /** An error from the server or from a form. A form throws `{ message, field }`, where `field` is the name of an input. */
  type Fault = Partial<Omit<Api.AdminError, "rule" | "values" | "current">> & {
    status?: number;
    rule?: string | null;
    values?: { min?: number; max?: number; value?: string; detail?: string };
    current?: Current;
    archive_begins?: string;
  };
  /** Fields of an action's subject, as the subject's own document shows them. A number may be a bound: `{ at_most: 12 }`. */
  type Expected = Record<string, unknown>;
  /** The present values of the fields that differ from the expected ones. */
  type Current = Record<string, unknown>;
  type WriteMethod = "POST" | "PUT" | "PATCH" | "DELETE";
  /** A path that starts with a slash is below /api/v1. A string body is sent unchanged. `alsoExpected` adds to the dialog's condition. */
  type Write = (method: WriteMethod, to: string, body?: object | string, alsoExpected?: Expected) => Promise<never>;
  type Post = (to: string, body?: object | string, alsoExpected?: Expected) => Promise<never>;
  type Send = (method: WriteMethod, to: string, body?: object | string, action?: { id?: string; expect?: Expected }) => Promise<never>;
  type Get = <T>(to: string, query?: Query) => Promise<T>;
  type Tag = (parts: TemplateStringsArray, ...values: string[]) => string;

  interface Page {
    session?: Api.Session;
    /** The operator that the person has switched to; empty for the session's default. */
    operator?: string;
    query: Values;
    /** The parts of the path after the screen's name. */
    params: string[];
    /** The URL whose data is on the screen. */
    shown: string;
    isOld: boolean;
    isPaused?: boolean;
    /** A notice about the result of the last action. */
    notice: string;
    draw(): void;
    refresh(isFresh?: boolean): void;
  }

  type Calls<Data> = { [Name in keyof Data]: Promise<Data[Name]> | (undefined extends Data[Name] ? undefined : never) };

  interface ScreenOf<Data> {
    /** The route below the console's base path; `*` matches one name. */
    path: string;
    tab: keyof Words["tabs"];
    /** Starts the screen's requests. `maxAge` is for their `max_age`, and is undefined if the responses must be fresh. */
    load(get: Get, query: Values, maxAge?: number): Calls<Data>;
    view(data: Data, query: Values): View;
  }

  /** The additional views of the accounts screen if the server has an issuer. */
  interface IdentityViews {
    /** The roles of a managed account, by its number. */
    roles(account: string): View;
    roleButton(account: Api.Account): View;
    /** The fields `issuer` and `claim` of a new operator. */
    claimFields(typed: Values): View;
  }

  /** The facts about a queue that its messages need. Dropped messages have no `Api.QueueDetails`. */
  type MessageQueue = Pick<Api.QueueDetails, "account" | "name" | "is_dead_letter_queue" | "visible" | "in_flight" | "delayed"> & Partial<Pick<Api.QueueDetails, "jobs">>;

  /** The messages of a move or a delete, which are fixed before its dialog opens. */
  interface ChosenMessages {
    n: number;
    selection: Api.MessageSelection;
    /** The names of the queues that the messages go back to, if each of the `n` messages has a source. */
    sources?: string;
    /** The suggested destination of a move. */
    destination?: string;
    /** The number of further selected messages, which have no queue to return to. */
    staying?: number;
    /** How many of the messages are in flight. With `all`, taking them from their consumers is the default. */
    inFlight?: "some" | "all";
  }

  interface MessageData {
    list: Api.MessageList;
    /** The open message, not truncated. */
    whole?: Api.Message;
    /** The message that the URL names. */
    linked?: Api.Message;
    /** The last bulk action that was started on this screen. */
    operation?: Api.Operation;
  }

  type Relative = { queue?: string | null; id?: string | null };

  /** The fields that a job in a list shares with a job on its own page. */
  type JobRow = Omit<Api.JobRow, "revealed">;
  /** The last error of a job, of a group of quarantined jobs, or of a part. */
  type Failed = { error_code?: string | null; reason?: string | null; failed_step?: string | null };
  type Child = Relative & { account: string; tenant?: string | null };
  /** The number of a queue's jobs that an action affects. Without `queue`, the count covers the whole account. */
  type AffectedQueue = { account: string; tenant?: string | null; queue?: string | null; count: number };

  /** The most recently loaded parts of a job. `rows` is undefined until the first load finishes. */
  interface JobParts {
    subject?: string;
    version?: string;
    rows?: Api.WorkflowRow[];
    failed: Api.Part[];
    unread: Api.Part[];
    failure?: Failure;
    isReading?: boolean;
    /** The earliest time of the next load. */
    nextAt: number;
  }

  type Format = (n?: number | null) => string;
  type Action = (label: string, run: () => void, kind?: string, role?: Api.Role) => View;
  /** An item with an `obstacle` is disabled, and shows that sentence. */
  type MenuItem = [label: string, run: () => void, obstacle?: string];
  type Choice = [value: string, label: string, count?: number];
  type Tabs = (label: string, key: string, choices: Choice[], chosen?: string) => View;

  type Column<Row> = [head: View, cell: (row: Row) => View, classes?: string, sortedBy?: string];
  type Table = <Row>(
    name: string,
    rows: Row[],
    columns: Column<Row>[],
    /** With `isStatic`, rows are not focusable. Otherwise a dialog would focus the first row when it opens. */
    options?: { key?: (row: Row) => unknown; detail?: (row: Row) => View; isStatic?: boolean; sort?: string; order?: string },
  ) => View;

  type FirstRows = <Row>(key: string, name: string, rows: Row[], columns: Column<Row>[]) => View;

  interface SelectionOptions<Row> {
    key: (row: Row) => string;
    /** Names a row for screen readers. The default is its key. */
    label?: (row: Row) => string;
    /** The number of matching rows on all pages, if known. */
    total?: number | null;
    /** Whether to offer "Select all that match". By default, if `total` exceeds the rows shown. */
    hasMore?: boolean;
  }
  /** A selection. With `isAll`, an action applies to everything that matches the filter, and `rows` holds only this page's rows. */
  type Selected<Row> = { rows: Row[]; isAll: boolean; count?: number | null; clear(): void };
  type RowSelection<Row> = { column: Column<Row>; bar(actions: (selected: Selected<Row>) => View): View };

  type Series = (number | null)[];
  interface Chart {
    name: string;
    format: Format;
    series: [label: string, colour: string, values: Series, now?: number | null][];
    limit?: [value: number, label: string];
  }

  /** A text that may name a bound of `expect`. `current` is empty until the server has reported a greater number. */
  type Worded = string | ((current: Current) => string);
  /** Sentences about what an action destroys or changes. Falsy entries are left out. */
  type Consequences = View[];
  /** A button that fills inputs, by their names. */
  type Correction = { label: string; values: Values };

  /** The only way for a dialog's `run` to write. */
  interface Act {
    /** Sends a write with the dialog's condition. The write takes effect once, however often the user presses the button. */
    write: Write;
    post: Post;
    /** Sends a POST that is harmless to repeat, without the condition: a dry run, a count, or the creation of a missing queue. */
    prepare: Post;
    /** Forgets the responses so far, so that the next press sends new requests. For writes that succeeded and changed nothing. */
    forget(): void;
    /** Shows a line about the progress, and returns whether the dialog is still open. */
    report(line: string): boolean;
  }

  interface Outcome {
    done: number;
    /** By default, the sum of the other numbers. */
    total?: number | null;
    /** The number of items that have yet to follow a request, such as running jobs after a cancel. */
    requested?: number;
    skipped?: number | { reason: string }[];
    skipped_by_reason?: Record<string, number>;
  }

  interface ListEnd {
    /** The number of rows on this page. */
    shown: number;
    /** The number of rows on all pages, if known. */
    total?: number | null;
    /** The cursor of the next page, if there is one. */
    next?: string | number | null;
    /** The URL parameter of the cursor. A second list on a screen needs its own. */
    key?: `after${string}` | "skip";
  }

  interface Ask {
    title: Worded;
    /**
     * The state that the user confirms; the button waits for a promise. Or else the reason that there is none:
     * - `creates`: the action only adds something;
     * - `selection`: the request itself names the exact things, by an id that is never reused, a sequence or a cursor;
     * - `edits`: the request holds only the values that the user has set;
     * - `reads`: the action changes nothing.
     */
    expect: Expected | Promise<Expected> | "creates" | "selection" | "edits" | "reads";
    /** Returns new conditions for the changed fields that `consequences` shows, so that the user can confirm them again. */
    renew?(current: Current): Expected;
    /** Listed below the fields. The button waits for a function, which is called again when a bound was exceeded. */
    consequences?: Consequences | ((current: Current) => Promise<Consequences>);
    /** Offers other input from the data of an error. */
    correct?: (failure: Failure) => Correction | false | undefined;
    /** Renders the form's fields. Called again after each input. */
    body?: (typed: Values) => View;
    submit: Worded;
    /** The label of the button that closes the dialog, where "Cancel" would be ambiguous. */
    dismiss?: string;
    /** The name that the user must type to confirm an irreversible action. */
    confirm?: string;
    danger?: boolean;
    /** Whether the dialog shows what `run` returns, instead of closing. */
    staysOpen?: boolean;
    run: (typed: Values, act: Act) => Promise<View>;
  }
  /** With `max`, the field takes a whole number. Text is trimmed, unless it `isVerbatim`. */
  type FieldOptions = { value?: string | number; required?: boolean; min?: number; max?: number; isVerbatim?: boolean };
  /** An input, a select or a text area. `original` is a text area's first value, with its line endings. */
  type FormInput = HTMLInputElement & { original?: string };
  type Attribute = { name: string; type: string; value: string };
}

/**
 * Gives each test of a file or suite an empty account. During the test, the environment points AWS SDKs at it, and connections to AWS
 * fail with the code `AWS_BLOCKED`. Tests that run concurrently in one process share an environment: use `startServer` for them.
 */
export function useHoldfast(hooks: Hooks, options?: FixtureOptions): Fixture;

/** Starts a development server on free ports. The server reads no configuration file or variables, and ends with this process. */
export function startServer(options?: ServerOptions): Promise<Server>;

/** A text with a unit, or a `Temporal.Duration` without months or years. */
type Duration = string | { readonly [Symbol.toStringTag]: "Temporal.Duration" };

type Hook = (callback: () => void | Promise<void>) => unknown;

/** The hooks of the test runner. In node:test, `afterAll` is called `after`. */
export type Hooks = { beforeEach: Hook; afterEach: Hook } & ({ afterAll: Hook } | { after: Hook });

export interface ServerOptions {
  /** Further options of `holdfast serve`. */
  args?: string[];
  /** A configuration file to read. */
  config?: string;
}

/** Each of these options gives the tests their own server, even if the run has a shared server. */
export interface FixtureOptions extends ServerOptions {
  /** Whether the tests call `advance`. */
  clock?: boolean;
}

/** The account of the running test. */
export interface Fixture {
  /** The account id, which is also the access key id. */
  readonly id: string;
  /** The URL for SQS, SNS and jobs. */
  readonly endpoint: string;
  readonly controlEndpoint: string;
  /** The variables that point AWS SDKs and Holdfast's clients at the account. */
  readonly environment: Record<string, string>;
  /** The account's settings as options for an AWS SDK client. */
  readonly config: { endpoint: string; region: string; credentials: { accessKeyId: string; secretAccessKey: string } };
  /** Moves the server's clock forward, by a duration such as "31s". */
  advance(by: Duration): Promise<void>;
  /** Deletes the queues, topics and messages of this account. */
  reset(): Promise<void>;
}

export interface Account extends Fixture {
  /** Points this process's environment at the account and blocks AWS. Returns the function that undoes both. */
  activate(): () => void;
}

export interface Server {
  readonly endpoint: string;
  readonly controlEndpoint: string;
  /** Returns a new, empty account. */
  account(): Account;
  /** Moves the clock of all accounts forward, by a duration such as "31s". */
  advance(by: Duration): Promise<void>;
  /** Deletes the queues, topics and messages of all accounts. */
  reset(): Promise<void>;
  /** Ends the server and removes its data. */
  stop(): Promise<void>;
}

export {};

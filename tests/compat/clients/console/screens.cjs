// The screens of the console, each with its address in the demo scene and something that shows only once its data has come.

const text = (wanted) => (page) => page.getByRole("main").getByText(wanted).first();
const rowOf = (table) => (page) => page.getByRole("table", { name: table, exact: true }).getByRole("row").nth(1);

exports.SCREENS = {
  queues: { path: "/", shown: rowOf("Queues") },
  queue: { path: "/queues/shop/invoices", shown: rowOf("Messages") },
  "dead-letters": { path: "/queues/shop/orders-dlq", shown: text("returns") },
  jobs: { path: "/jobs", shown: text("export-55") },
  job: { path: "/jobs/shop/exports/export-42", shown: rowOf("Timeline") },
  topics: { path: "/topics", shown: text("order-events") },
  accounts: { path: "/accounts", shown: text("200000000001") },
  server: { path: "/server", shown: text("store.fsync") },
  activity: { path: "/activity", shown: text("partner-feed") },
};

// The screens of the console, each with its address in the demo scene and a text that shows, in any language, once its data has come.
exports.SCREENS = {
  queues: { path: "/", text: "thumbnails" },
  queue: { path: "/queues/shop/invoices", text: "billing" },
  "fifo-queue": { path: "/queues/shop/payments.fifo", text: ":payments.fifo" },
  "dead-letters": { path: "/queues/shop/orders-dlq", text: "returns" },
  jobs: { path: "/jobs", text: "export-55" },
  job: { path: "/jobs/shop/exports/export-42", text: "worker-7" },
  "failed-job": { path: "/jobs/shop/exports/export-51", text: "no report named margins" },
  workflow: { path: "/jobs/media/subtitles/film-12", text: "translate.3" },
  schedules: { path: "/schedules", text: "monthly-sales" },
  schedule: { path: "/schedules/shop/exports/monthly-sales", text: "Europe/Madrid" },
  topics: { path: "/topics", text: "order-events" },
  topic: { path: "/topics/media/uploads", text: "video-transcode" },
  accounts: { path: "/accounts", text: "200000000001" },
  server: { path: "/server", text: "store.fsync" },
  activity: { path: "/activity", text: "partner-feed" },
};

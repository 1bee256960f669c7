import { start } from "./frame.js";
import { accounts } from "./screens/accounts.js";
import { activity } from "./screens/activity.js";
import { dropped } from "./screens/dropped.js";
import { findings } from "./screens/findings.js";
import { job } from "./screens/job.js";
import { jobs } from "./screens/jobs.js";
import { queue } from "./screens/queue.js";
import { queues } from "./screens/queues.js";
import { schedule } from "./screens/schedule.js";
import { queueSchedules, schedules } from "./screens/schedules.js";
import { server } from "./screens/server.js";
import { topic } from "./screens/topic.js";
import { topics } from "./screens/topics.js";

start([queues, dropped, queue, jobs, job, schedules, queueSchedules, schedule, topics, topic, accounts, server, activity, findings]);

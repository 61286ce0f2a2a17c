// A worker that finishes its job after SIGTERM. The job takes until the test makes a file.
let isStopping = false;
process.on("SIGTERM", () => {
  // As in Celery, a second signal drops the job.
  if (isStopping) process.exit(1);
  isStopping = true;
});
setInterval(() => isStopping && require("fs").existsSync("/shop/done") && process.exit(0), 50);
console.log(`working on ${process.env.VERSION}`);

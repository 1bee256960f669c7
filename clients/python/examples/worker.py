import os
from pathlib import Path

from holdfast import Client, Permanent, Worker

worker = Worker(Client(), "exports")


@worker.on("export")
def export(job):
    report = job.payload["report"]
    if report not in ("sales", "costs"):
        raise Permanent("unknown_report_kind")
    os.makedirs("reports", exist_ok=True)
    job.effect(
        f"reports/{job.id}.csv",
        probe=os.path.exists,
        run=lambda place: Path(place).write_text(f"report,total\n{report},42\n"),
        publish=os.replace,
    )


worker.run()

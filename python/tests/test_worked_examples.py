"""Small tables whose answers can be worked out on paper, replayed with no option but their files.

The answers follow from the arithmetic in the comments. Do not change one to match the output.
"""

import csv
import json
import warnings
from dataclasses import dataclass

import pytest
from support import command

import fauxmaster as fm

# The options that name each input file.
OPTIONS = {
    "jobs.csv": {"trace": "jobs:machines.csv,jobs.csv"},
    "cell/instance_events.csv": {"trace": "google-2019:cell"},
    "usage.csv": {"usage": "usage.csv"},
    "carbon.csv": {"carbon": "carbon.csv"},
}


@dataclass
class Case:
    files: dict[str, str]
    answers: dict[str, float]

    @property
    def options(self):
        return {key: value for name in self.files for key, value in OPTIONS.get(name, {}).items()}


CASES = {
    # Each job fills the machine. `crash` fails at 1,200 s, `hang` is stopped by its limit at 3,000 s, and
    # `good` ends at 6,000 s. The waits are 0, 900 and 2,400 s, and 3,000 of the 6,000 s are useful.
    "failed-and-stopped-jobs": Case(
        {
            "machines.csv": """
                name,cpu
                node,6
            """,
            "jobs.csv": """
                id,submit,duration,cpu,timelimit,state
                crash,0,20m,6,1h,FAILED
                hang,300,5h,6,30m,COMPLETED
                good,600,50m,6,1h,COMPLETED
            """,
        },
        {"wait_s.mean": 1100, "wait_s.max": 2400, "makespan_s": 6000, "timeouts": 1, "goodput": 0.5},
    ),
    # A job table has no outages, so these are event tables, in which 0.5 means 16 cores. A task of one hour
    # arrives at 600 s, and its machine is down from 2,400 to 3,000 s. It loses 16 cores for half an hour,
    # starts again, and ends at 6,600 s. One of its 1.5 hours of running is useful.
    "machine-outage": Case(
        {
            "cell/machine_events.csv": """
                time,machine_id,type,capacity.cpus,capacity.memory
                0,1,1,1,1
                2400000000,1,2,1,1
                3000000000,1,1,1,1
            """,
            "cell/instance_events.csv": """
                time,type,collection_id,instance_index,priority,machine_id,resource_request.cpus,resource_request.memory
                600000000,0,7,0,110,,0.5,0.25
                3000000000,3,7,0,110,1,0.5,0.25
                6600000000,6,7,0,110,1,0.5,0.25
            """,
        },
        {"wait_s.mean": 0, "completion_time_s.mean": 6000, "lost_work_core_hours": 8, "goodput": 2 / 3},
    ),
    # `urgent` evicts `sweep` at 2,700 s, which loses 8 cores for 0.75 h. `sweep` starts again at 3,600 s, and
    # ends at 10,800 s. The jobs take 10,800 and 900 s, and 8,100 of the 10,800 s are useful.
    "priority-preempts": Case(
        {
            "machines.csv": """
                name,cpu
                node,8
            """,
            "jobs.csv": """
                id,submit,duration,cpu,priority
                sweep,0,2h,8,batch
                urgent,2700,15m,8,production
            """,
        },
        {"completion_time_s.mean": 5850, "preemptions": 1, "lost_work_core_hours": 6, "goodput": 0.75},
    ),
    # Nobody can evict `first`. At 1,000 s the queue is served by priority and then by submission, whoever the
    # user is: `high` at 1,000, `ann1` at 1,100, `ann2` at 1,300 and `bob1` at 1,700 s.
    # The waits are 0, 600, 1,000, 1,100 and 1,400 s.
    "priority-orders-the-queue": Case(
        {
            "machines.csv": """
                name,cpu
                node,2
            """,
            "jobs.csv": """
                id,user,submit,duration,cpu,priority
                first,cid,0,1000,2,production
                ann1,ann,100,200,2,batch
                ann2,ann,200,400,2,batch
                bob1,bob,300,800,2,batch
                high,bob,400,100,2,production
            """,
        },
        {"wait_s.mean": 820, "wait_s.max": 1400, "makespan_s": 2500, "preemptions": 0},
    ),
    # `wide` needs all three nodes, which are free at 3,600 s. `brief` ends before then, so it starts at once.
    # `long` would delay `wide`, so it starts after it, at 5,400 s. The waits are 0, 3,500, 5,200 and 0 s.
    "gang-keeps-its-reservation": Case(
        {
            "machines.csv": """
                name,count,cpu
                node,3,4
            """,
            "jobs.csv": """
                id,submit,duration,nodes,cpu,timelimit
                pair,0,1h,2,8,1h
                wide,100,30m,3,12,1h
                long,200,2h,1,4,3h
                brief,300,10m,1,4,20m
            """,
        },
        {"wait_s.mean": 2175, "wait_s.max": 5200, "makespan_s": 12600},
    ),
    # `serve` needs one GPU at 1,800 s, which stops both tasks of `train`: 8 GPUs lose half an hour. The gang
    # starts again when `serve` ends at 2,400 s, and ends at 6,000 s. The jobs take 6,000 and 600 s.
    "gang-is-evicted-whole": Case(
        {
            "machines.csv": """
                name,count,cpu,gpu
                node,2,16,4
            """,
            "jobs.csv": """
                id,submit,duration,tasks,gang,cpu,gpu,priority
                train,0,1h,2,true,6,4,batch
                serve,1800,10m,1,false,2,1,production
            """,
        },
        {
            "completion_time_s.mean": 3300,
            "makespan_s": 6000,
            "lost_work_gpu_hours": 4,
            "lost_work_core_hours": 6,
        },
    ),
    # The jobs run one after the other, and `late` takes its usage along. The machine draws 50 W a core above
    # 200 W: 500 W for an hour, then 300 and 600 W for half an hour each. That makes 0.95 kWh.
    "usage-follows-a-waiting-job": Case(
        {
            "machines.csv": """
                name,cpu,idle,peak
                node,8,200W,600W
            """,
            "jobs.csv": """
                id,submit,duration,cpu
                early,0,1h,8
                late,0,1h,8
            """,
            "usage.csv": """
                id,time,cpu
                early,0,6
                early,1800,6
                late,0,2
                late,1800,8
            """,
        },
        {"wait_s.mean": 1800, "energy_kwh": 0.95, "cpu_unserved": 0},
    ),
    # Together the jobs use 4, 9, 9 and 4 of the 6 cores for 900 s each, so 6 of 26 parts are unserved.
    # They use 14 of the 12 GiB in the third quarter, which is three of the twelve windows.
    "usage-above-the-machine": Case(
        {
            "machines.csv": """
                name,cpu,ram
                node,6,12Gi
            """,
            "jobs.csv": """
                id,submit,duration,cpu,ram
                left,0,1h,3,6Gi
                right,0,1h,3,6Gi
            """,
            "usage.csv": """
                id,time,cpu,ram
                left,0,2,4Gi
                left,900,5,4Gi
                left,1800,4,8Gi
                left,2700,2,4Gi
                right,0,2,4Gi
                right,900,4,4Gi
                right,1800,5,6Gi
                right,2700,2,4Gi
            """,
        },
        {"wait_s.mean": 0, "cpu_unserved": 6 / 26, "memory_shortage_share": 0.25, "cpu_allocation": 1},
    ),
    # The GPU jobs run one after the other for 3 h, in which all machines cost 2 * 0.5 + 4 an hour.
    # The GPU machine is needed for these 3 h, and has cores to spare for `etl`, so the least cost is 12.
    "prices-of-two-machine-types": Case(
        {
            "machines.csv": """
                name,count,cpu,gpu,price
                plain,2,8,0,0.50
                accelerated,1,16,2,4.00
            """,
            "jobs.csv": """
                id,submit,duration,cpu,gpu
                tune,0,1h,4,2
                etl,0,2h,8,0
                train,1800,2h,4,2
            """,
        },
        {"wait_s.mean": 600, "cost": 15, "cost_lower_bound": 12},
    ),
    # The machine costs 3 an hour for 4 h. It draws 2 kW with all GPUs busy for 2 h, 0.4 kW idle for 1 h, and
    # 1.2 kW with half of them for 1 h: 5.6 kWh. The first 2 kWh emit 500 g each, and the other 3.6 kWh 100 g.
    "price-power-and-carbon-of-gpus": Case(
        {
            "machines.csv": """
                name,cpu,gpu,price,idle,peak
                node,32,4,3,400W,2000W
            """,
            "jobs.csv": """
                id,submit,duration,cpu,gpu
                whole,0,2h,2,4
                half,10800,1h,2,2
            """,
            "carbon.csv": """
                time,intensity
                0,500
                3600,100
                14400,100
            """,
        },
        {"cost": 12, "energy_kwh": 5.6, "carbon_kg": 1.36},
    ),
}


def picked(metrics, names):
    """Look up names such as `cost` and `wait_s.mean` in the metrics of a report."""
    keys = {name: name.partition(".") for name in names}
    return {name: metrics[key][statistic or "value"] for name, (key, _, statistic) in keys.items()}


def on_the_command_line(case, project):
    options = " ".join(f"--{key} {value}" for key, value in case.options.items())
    report = json.loads(command(f"fauxmaster replay {options} --json").stdout)
    return picked(report["metrics"], case.answers)


def in_a_study(case, project):
    project.write({"study.yaml": json.dumps({"run": "replay", "options": case.options})})
    command("experiments run study.yaml --out out")
    with open("out/summary.csv") as file:
        means = {row["metric"]: row["mean"] for row in csv.DictReader(file)}
    return {name: float(means[name]) for name in case.answers}


def in_python(case, project):
    # Most of these cells are overloaded on purpose.
    with warnings.catch_warnings(action="ignore"):
        return picked(fm.replay(**case.options).report["metrics"], case.answers)


@pytest.mark.parametrize("replay", [on_the_command_line, in_a_study, in_python])
@pytest.mark.parametrize("name", CASES)
def test_the_defaults_give_the_answer_on_paper(project, name, replay):
    case = CASES[name]
    project.write({file: text.lstrip("\n") for file, text in case.files.items()})
    assert replay(case, project) == pytest.approx(case.answers)

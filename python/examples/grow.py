"""Grow an elastic job from one task to two."""

import fauxmaster as fm


class Grow(fm.Policy):
    """Every 10 s, asks for two tasks per running job. A resize pauses the job for 5 s."""

    every = 10
    resize_cost = 5

    def resize(self, cell):
        first_tasks = cell.running[cell.running.index == 0]
        return dict.fromkeys(first_tasks.id, 2)


if __name__ == "__main__":
    replay = fm.replay(
        "examples/manual/speeds/elastic.csv",
        Grow(),
        speeds="examples/manual/speeds/sizes.csv",
        columns="min-tasks=1,max-tasks=2",
        cluster="1:gpu=2",
    )
    print(f"finished after {replay.report['metrics']['completion_time_s']['mean']:.0f} s")

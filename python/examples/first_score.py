"""Replay a trace under a custom score."""

import fauxmaster as fm


@fm.by_class
def balanced(task, machines):
    return -abs(machines.left_cpu_share - machines.left_ram_share)


if __name__ == "__main__":
    for policy in ["least-loss", "random-fit", balanced]:
        report = fm.replay("part:100:google-2011-4h", policy).report
        print(f"{report['policy']}: {report['metrics']['cpu_waiting']['value']:.2%} of the CPU demand waits")

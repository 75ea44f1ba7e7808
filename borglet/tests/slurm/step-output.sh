#!/bin/bash
#SBATCH --nodes=2 --ntasks-per-node=2
source ../helpers.bash

say='echo "out $SLURM_PROCID"; echo "error $SLURM_PROCID" >&2'
srun --output=out-%s-%n-%2t --error=error-%t bash -c "$say"
srun --output=both.log bash -c "$say"
sort both.log
srun --label bash -c "$say" 2> /dev/null | sort
for mode in append truncate append; do srun -N1 -n1 --open-mode=$mode -o modes echo $mode; done
srun -N1 -n1 -o %J.log true
test -f "$SLURM_JOB_ID.6.log" && echo 'named after the step'
# Lines stay whole.
srun seq 20000 | sort -n | cksum
# This must not truncate the job's output file.
srun -N1 -n1 bash -c 'echo reopened > /dev/stdout'

#!/bin/bash
#SBATCH --nodes=2 --output=output.log
source ../helpers.bash

trap 'echo "got TERM" > script' TERM
srun -o /dev/null bash -c 'trainer TERM $SLURM_PROCID' &
await ready-0; await ready-1
touch cancel-me
until [ -e script ]; do sleep 0.1; done
wait; exit 1

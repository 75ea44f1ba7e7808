#!/bin/bash
#SBATCH --time=10 --signal=B:SIGUSR1@540
source ../helpers.bash

trap 'echo "the script got the signal"' USR1
srun bash -c 'await warned; echo "the step went on"' &
wait; touch warned; wait

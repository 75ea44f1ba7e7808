#!/bin/bash
#SBATCH --nodes=1 --ntasks=2
source ../helpers.bash

# The job has two cores, so two steps run at a time.
for step in 1 2 3 4 5 6; do
    srun -n1 -c1 bash -c 'for core in 0 1 none; do mkdir lock-$core && break; done
        touch used-$core; await used-0; await used-1; rmdir lock-$core; echo ended' &
done
wait

#!/bin/bash
#SBATCH --nodes=2 --ntasks-per-node=1
source ../helpers.bash

# Each node has one core, so two steps run at a time, on different nodes.
for step in 1 2 3 4; do
    srun --exclusive -N1 -n1 bash -c 'mkdir lock-$(here) && touch used-$(here) && await used-0 && await used-1 && rmdir lock-$(here) && echo alone' &
done
wait

#!/bin/bash
#SBATCH --nodes=2 --ntasks-per-node=2
source ../helpers.bash

srun bash -c 'exit $((SLURM_PROCID == 2 ? 9 : SLURM_PROCID))'; echo "highest: $?"
srun -N1 -n1 bash -c 'kill -KILL $$'; echo "killed: $?"
srun no-such-program; echo "missing: $?"
touch data; srun ./data; echo "not executable: $?"
srun -N3 -n3 true; echo "too many nodes: $?"
srun --kill-on-bad-exit bash -c '[ $SLURM_PROCID = 0 ] && exit 3; exec sleep 600' || echo 'ended early'
srun bash -c 'exit 5'

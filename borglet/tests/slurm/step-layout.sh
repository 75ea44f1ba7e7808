#!/bin/bash
#SBATCH --nodes=2 --ntasks-per-node=3
source ../helpers.bash

layout() { srun "$@" bash -c 'echo "$SLURM_PROCID/$SLURM_NTASKS:$(here).$SLURM_LOCALID"' | sort | xargs; }
layout
layout -n 2
layout -n 4 --ntasks-per-node=2
layout --distribution=cyclic
layout -w "$(node 1)"
layout -n2 -w "$(node 1)"
layout -n1 -w "$(node 1)"
layout -N1 -n2 -w "$(node 1)"
layout -N1 -n1 -x "$(node 0)"
layout -N1 -n1 --relative=1
srun -n 1 printenv SLURM_NNODES
layout --ntasks=2 --ntasks-per-node=1 --cpu_bind=none --mpi=none -u

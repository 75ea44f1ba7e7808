#!/bin/bash
#SBATCH --nodes=2 --ntasks-per-node=2 --mem=200M
source ../helpers.bash

variables
echo "on node $(here), memory $SLURM_MEM_PER_NODE"
srun bash -c '{ variables; here; echo "${RANK-no rank}"; } > rank-$SLURM_PROCID'

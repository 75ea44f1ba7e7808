#!/bin/bash
#SBATCH --nodes=2 --ntasks-per-node=2
source ../helpers.bash

seq 200000 > numbers.log
srun cksum < numbers.log
echo piped | srun -l cat | sort
srun --input=none wc -c < numbers.log
srun --input=numbers.log cksum
srun -N1 -n1 -w "$(node 1)" cat < numbers.log | cksum

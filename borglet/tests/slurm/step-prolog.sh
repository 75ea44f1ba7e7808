#!/bin/bash
#SBATCH --nodes=2

printf '%s\n' '#!/bin/sh' 'echo "export NEW=\$rank $SLURM_PROCID"; echo unset MODE; echo print hello; echo other' > prolog
printf '%s\n' '#!/bin/sh' 'exit 3' > failing
chmod +x prolog failing
echo input | srun -l --task-prolog="$PWD/prolog" bash -c 'echo "$NEW ${MODE-no} $(cat)"' | sort
srun --task-prolog="$PWD/failing" echo ran; echo "failing: $?"
srun --nice=5 --mail-type=END --mail-user=nobody -B 1:1:1 nice

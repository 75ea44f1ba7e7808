#!/bin/bash
#SBATCH --nodes=2
source ../helpers.bash

export LATE=$'two\nlines' OTHER=b
mkdir below; cd below || exit
umask 077; ulimit -Ss 4000
srun -l bash -c 'echo $LATE; basename "$PWD"; umask; ulimit -s' | sort
srun --chdir="$SLURM_SUBMIT_DIR" bash -c 'touch private-$SLURM_PROCID'
for list in NONE OTHER,NEW=c ALL,NEW=c; do srun --export=$list /bin/sh -c 'echo "${MODE-no} ${OTHER-no} ${NEW-no} $SLURM_NTASKS"'; done
printf '#!/bin/sh\necho "[$1] [$2]"\n' > program; chmod +x program
srun program 'a  $b' ''

#!/bin/bash
source ../helpers.bash

printf '#!/bin/sh\necho "$SLURM_JOB_NAME" >> order\nexit $CODE\n' > link
first=$(submit '--parsable -J first -o link.log --export=ALL,CODE=0' link)
second=$(submit "--parsable -J second -o link.log --export=ALL,CODE=3 -d afterok:$first" link)
submit "--wait -J third -o link.log --export=ALL,CODE=4 -d afterany:$second" link > /dev/null; echo "third: $?"

#!/bin/bash
source ../helpers.bash

echo before
kill -USR1 $$
echo after

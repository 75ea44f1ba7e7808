#!/bin/sh
# Kills jobs by their numbers. Snakemake needs a command of one word for that.
exec borgcfg kill "$@"

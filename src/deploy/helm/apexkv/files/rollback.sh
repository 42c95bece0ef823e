#!/bin/sh
# Starts a rollout Job, and does not wait for it: Helm changes the StatefulSet only after this script has ended.

printf %s "${ROLLOUT_JOB:?}" | create jobs

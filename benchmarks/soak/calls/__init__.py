"""Seeded calls on every path of a real cluster, and an audit of their order, runs and cancellations.

`plan` draws a round, `run` and `caller` carry it out, and `audit` and `paths` judge its history. Nothing is
killed, so a call has no excuse to run twice or to be lost.

The history consists of the logs of `records`. A call is known by its *key*, such as `caller-1.0/17`, which
names its client, its thread and its position there. The field `event` is one of:

    submitted   key, client, since, at, input, and the fields of `Call`     by a caller, after `submit`
    ran         key, at, token, pid, input, is_intact                       by an executor, as the call begins
                and for a part of a batch: batch, batch_raises
    cancel      key, at, running, answer                                    by a caller, after `cancel`
    ended       key, at, outcome, token or error, is_intact, direct         by a caller
                and for a call that its pool has moved: was_taken_back
    changed     change                                                      by the caller that has a pool
    closed      client, link, suspensions                                   by a caller that has finished
    paused      role, pid, since, at                                        by whoever has paused a process
    trouble     what                                                        a process has crashed or hangs
"""

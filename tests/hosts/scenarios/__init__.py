"""A scenario is a function that takes a `Lab`. Its docstring appears in `--help`."""

from . import announced, companions, hour, layouts, quiet, second_time
from .administration import administration
from .clients import (
    all_requests_fail_but_not_the_check,
    every_order_fails,
    jobs_and_workers_fail,
    slow_database,
)
from .database import database_disk_full, database_host_dies, database_stopped
from .day import ordinary_day
from .deploys import django_import_error, django_migration
from .fleet import (
    bad_release_on_one_host,
    fault_returns_after_each_restart,
    one_approval,
    shared_upstream_fails_a_check,
    useful_restart,
    useless_restart,
)
from .news import (
    bad_release_during_database_maintenance,
    host_never_returns,
    second_cause_with_the_same_symptom,
)
from .overload import overload, overload_without_weights
from .quorum import outage_without_quorum, scale_in
from .report import reported_day
from .risks import risks
from .runbook import own_script
from .watchdog import node_hangs

ALL = [
    ordinary_day,
    administration,
    hour.healthy_hour,
    reported_day,
    risks,
    outage_without_quorum,
    scale_in,
    node_hangs,
    overload,
    overload_without_weights,
    database_stopped,
    database_host_dies,
    database_disk_full,
    useless_restart,
    shared_upstream_fails_a_check,
    useful_restart,
    fault_returns_after_each_restart,
    one_approval,
    bad_release_on_one_host,
    django_import_error,
    django_migration,
    *announced.ALL,
    *layouts.ALL,
    second_cause_with_the_same_symptom,
    bad_release_during_database_maintenance,
    host_never_returns,
    *companions.ALL,
    own_script,
    *second_time.ALL,
    all_requests_fail_but_not_the_check,
    every_order_fails,
    slow_database,
    jobs_and_workers_fail,
    *quiet.ALL,
]

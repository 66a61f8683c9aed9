//! The database sessions that playbooks, facts and sensors leave alone: those of Hale, backups,
//! restores, migrations and administrators.

/// A case-insensitive pattern for PostgreSQL's `application_name`.
pub const SPARED_POSTGRESQL_APPLICATIONS: &str =
    "^(hale|psql|pg_dump|pg_restore|pg_basebackup|pgbackrest|barman|flyway|liquibase)";

/// A pattern for the users of MySQL, whose process list has no application names.
pub const SPARED_MYSQL_USERS: &str = "^(root|mysql|mariadb[.]sys|event_scheduler|system user|\
    unauthenticated user|repl.*|.*backup.*|mysqldump|hale.*)$";

-- Each object of a database: its quoted name, and a checksum of all definitions that belong to it.
--
-- This reads only catalogs, which every login may read. pg_get_expr and its relatives would wait for a migration's locks.
-- to_jsonb(row) takes the columns that this version has. It is slow, and on pg_attribute it would call a user's cast.
-- The server's own objects have OIDs below 16384.
WITH own AS (
    SELECT oid, nspname FROM pg_namespace WHERE nspname !~ '^(pg_|information_schema$|_timescaledb)'
), absent AS (
    -- A lateral subquery takes these from here on a version whose catalog lacks them.
    SELECT NULL AS attgenerated, NULL AS attcompression, 0 AS conparentid, NULL AS conenforced, NULL AS conperiod, NULL AS confdelsetcols,
        NULL AS indnullsnotdistinct
), relation AS (
    -- The partitions of a range come and go with time, without a release.
    SELECT c.oid, format('%I.%I', nspname, relname) AS name FROM pg_class c JOIN own ON own.oid = relnamespace
    WHERE relkind IN ('r', 'p', 'v', 'm', 'f', 'c', 'S') AND NOT (relispartition AND c.oid IN (
        WITH RECURSIVE below(oid) AS (
            SELECT inhrelid FROM pg_inherits JOIN pg_partitioned_table ON partrelid = inhparent WHERE partstrat = 'r'
            UNION SELECT inhrelid FROM pg_inherits JOIN below ON below.oid = inhparent
        ) SELECT oid FROM below))
), type AS (
    -- The server adds an array type to each type, and a row type to each table.
    SELECT t.oid, format('%I.%I', nspname, typname) AS name FROM pg_type t JOIN own ON own.oid = typnamespace
    WHERE NOT EXISTS (SELECT FROM pg_type e WHERE e.oid = t.typelem AND e.typarray = t.oid)
      AND NOT EXISTS (SELECT FROM pg_class c WHERE c.oid = typrelid AND relkind <> 'c')
), of_relation(relation, catalog, id, definition) AS (
    SELECT oid, tableoid, oid, ROW(
        relkind, relpersistence, relowner, relrowsecurity, relforcerowsecurity, relreplident, reloptions, relam, reltablespace,
        reloftype, relpartbound,
        -- Granting a privilege and revoking it again leaves the default in another form.
        ARRAY(SELECT unnest(coalesce(relacl, acldefault((CASE relkind WHEN 'S' THEN 's' ELSE 'r' END)::"char", relowner)))::text ORDER BY 1)
    )::text FROM pg_class WHERE relkind NOT IN ('i', 'I', 't')
    UNION ALL SELECT x.* FROM absent, LATERAL (
        SELECT attrelid, 0::oid, 0::oid, ROW(
            attnum, attname, atttypid, atttypmod, attnotnull, attidentity, attgenerated, attcollation, attstorage, attcompression,
            attstattarget, attoptions, attfdwoptions, attacl
        )::text FROM pg_attribute WHERE attnum > 0 AND NOT attisdropped AND attrelid >= 16384) x
    UNION ALL SELECT adrelid, tableoid, oid, ROW(adnum, adbin)::text FROM pg_attrdef
    -- A foreign key gets a copy for each partition of its target.
    UNION ALL SELECT x.* FROM absent, LATERAL (
        SELECT conrelid, tableoid, oid, ROW(
            conname, contype, condeferrable, condeferred, conenforced, convalidated, connoinherit, conperiod, conkey, conexclop, conbin,
            confrelid, confkey, confupdtype, confdeltype, confmatchtype, confdelsetcols
        )::text FROM pg_constraint WHERE conrelid >= 16384 AND conparentid = 0) x
    -- REINDEX CONCURRENTLY builds a second index, which has another OID.
    UNION ALL SELECT x.* FROM absent, LATERAL (
        SELECT indrelid, c.tableoid, c.oid, ROW(
            relname, relam, reloptions, reltablespace, indisunique, indnullsnotdistinct, indisvalid, indisclustered, indisreplident,
            indkey, indcollation, indclass, indoption, indexprs, indpred
        )::text FROM pg_index JOIN pg_class c ON c.oid = indexrelid WHERE indrelid >= 16384 AND relname !~ '_cc(new|old)\d*$') x
    UNION ALL SELECT tgrelid, tableoid, oid, (to_jsonb(x) - '{oid,tgconstraint}'::text[])::text FROM pg_trigger x WHERE NOT tgisinternal
    UNION ALL SELECT ev_class, tableoid, oid, ROW(rulename, ev_type, ev_enabled, is_instead, ev_qual, ev_action)::text FROM pg_rewrite
        WHERE ev_class >= 16384
    UNION ALL SELECT polrelid, tableoid, oid, (to_jsonb(x) - 'oid')::text FROM pg_policy x
    UNION ALL SELECT stxrelid, tableoid, oid, (to_jsonb(x) - '{oid,stxndistinct,stxdependencies}'::text[])::text FROM pg_statistic_ext x
    UNION ALL SELECT prrelid, 0, 0, (to_jsonb(x) - 'oid')::text FROM pg_publication_rel x
    UNION ALL SELECT seqrelid, 0, 0, x::text FROM pg_sequence x
    UNION ALL SELECT partrelid, 0, 0, (to_jsonb(x) - 'partdefid')::text FROM pg_partitioned_table x
    UNION ALL SELECT inhrelid, 0, 0, x::text FROM pg_inherits x
    UNION ALL SELECT ftrelid, 0, 0, x::text FROM pg_foreign_table x
    -- The column that owns a sequence.
    UNION ALL SELECT objid, 0, 0, ROW(refobjid, refobjsubid)::text FROM pg_depend
        WHERE classid = 'pg_class'::regclass AND refclassid = classid AND refobjsubid > 0 AND deptype IN ('a', 'i')
), of_type(type, catalog, id, definition) AS (
    SELECT oid, tableoid, oid, (to_jsonb(x) - '{oid,typarray,typrelid}'::text[])::text FROM pg_type x WHERE oid IN (SELECT oid FROM type)
    UNION ALL SELECT contypid, tableoid, oid, (to_jsonb(x) - 'oid')::text FROM pg_constraint x WHERE contypid <> 0
    UNION ALL SELECT enumtypid, 0, 0, ROW(enumlabel, enumsortorder)::text FROM pg_enum
    UNION ALL SELECT rngtypid, 0, 0, x::text FROM pg_range x
), in_schema(schema, name, catalog, id, definition) AS (
    SELECT pronamespace, proname || '()', tableoid, oid,
        concat(to_jsonb(x) - 'oid', (SELECT a::text FROM pg_aggregate a WHERE aggfnoid = x.oid)) FROM pg_proc x WHERE oid >= 16384
    -- An update of the C library changes a collation's version.
    UNION ALL SELECT collnamespace, collname, tableoid, oid, (to_jsonb(x) - '{oid,collversion}'::text[])::text FROM pg_collation x WHERE oid >= 16384
    UNION ALL SELECT oprnamespace, oprname, tableoid, oid, x::text FROM pg_operator x WHERE oid >= 16384
    UNION ALL SELECT opcnamespace, opcname, tableoid, oid, x::text FROM pg_opclass x WHERE oid >= 16384
    UNION ALL SELECT opfnamespace, opfname, tableoid, oid, ROW(x,
        ARRAY(SELECT a::text FROM pg_amop a WHERE amopfamily = x.oid ORDER BY 1),
        ARRAY(SELECT a::text FROM pg_amproc a WHERE amprocfamily = x.oid ORDER BY 1))::text FROM pg_opfamily x WHERE oid >= 16384
    UNION ALL SELECT connamespace, conname, tableoid, oid, x::text FROM pg_conversion x WHERE oid >= 16384
    UNION ALL SELECT cfgnamespace, cfgname, tableoid, oid,
        ROW(x, ARRAY(SELECT m::text FROM pg_ts_config_map m WHERE mapcfg = x.oid ORDER BY 1))::text FROM pg_ts_config x WHERE oid >= 16384
    UNION ALL SELECT dictnamespace, dictname, tableoid, oid, x::text FROM pg_ts_dict x WHERE oid >= 16384
    UNION ALL SELECT prsnamespace, prsname, tableoid, oid, x::text FROM pg_ts_parser x WHERE oid >= 16384
    UNION ALL SELECT tmplnamespace, tmplname, tableoid, oid, x::text FROM pg_ts_template x WHERE oid >= 16384
), part(name, catalog, id, definition) AS (
    SELECT name, catalog, id, definition FROM of_relation JOIN relation ON relation.oid = of_relation.relation
    UNION ALL SELECT name, catalog, id, definition FROM of_type JOIN type ON type.oid = of_type.type
    UNION ALL SELECT format('%I.%s', nspname, name), catalog, id, definition FROM in_schema JOIN own ON own.oid = schema
    UNION ALL SELECT format('%I.*', nspname), tableoid, oid, ROW(nspowner, nspacl)::text FROM pg_namespace WHERE oid IN (SELECT oid FROM own)
    UNION ALL SELECT extname || ' (extension)', tableoid, oid, ROW(extversion, extnamespace)::text FROM pg_extension
    UNION ALL SELECT evtname || ' (event trigger)', tableoid, oid, x::text FROM pg_event_trigger x
    UNION ALL SELECT pubname || ' (publication)', tableoid, oid, x::text FROM pg_publication x
    -- Before version 15, pg_publication_namespace does not exist.
    UNION ALL SELECT pubname || ' (publication)', 0, 0, s.refobjid::text FROM pg_publication x
        JOIN pg_depend p ON (p.refclassid, p.refobjid) = (x.tableoid, x.oid)
        JOIN pg_depend s ON (s.classid, s.objid, s.refclassid) = (p.classid, p.objid, 'pg_namespace'::regclass)
    UNION ALL SELECT fdwname || ' (wrapper)', tableoid, oid, x::text FROM pg_foreign_data_wrapper x
    UNION ALL SELECT srvname || ' (server)', tableoid, oid, x::text FROM pg_foreign_server x
    -- The options of a user mapping and the connection of a subscription hold passwords.
    UNION ALL SELECT srvname || ' (server)', 0, 0, umuser::text FROM pg_user_mappings
    UNION ALL SELECT subname || ' (subscription)', 0, 0, subpublications::text FROM pg_subscription
        WHERE subdbid = (SELECT oid FROM pg_database WHERE datname = current_database())
    UNION ALL SELECT lanname || ' (language)', tableoid, oid, x::text FROM pg_language x
    UNION ALL SELECT amname || ' (access method)', tableoid, oid, x::text FROM pg_am x WHERE oid >= 16384
    UNION ALL SELECT '* (casts)', tableoid, oid, x::text FROM pg_cast x WHERE oid >= 16384
        AND castsource IN (SELECT t.oid FROM pg_type t WHERE NOT pg_is_other_temp_schema(typnamespace))
    UNION ALL SELECT '* (transforms)', tableoid, oid, x::text FROM pg_transform x
    UNION ALL SELECT '* (default privileges)', 0, 0, (to_jsonb(x) - 'oid')::text FROM pg_default_acl x
    UNION ALL SELECT '* (settings and privileges)', 0, 0,
        ROW(datdba, datacl, ARRAY(SELECT s::text FROM pg_db_role_setting s WHERE setdatabase = x.oid ORDER BY 1))::text
        FROM pg_database x WHERE datname = current_database()
), comment AS (
    SELECT classoid, objoid, sum(hashtext(concat(objsubid, ' ', description))) AS checksum FROM pg_description GROUP BY 1, 2
)
-- A parsed expression records where it stood in its statement, which is no part of its meaning.
SELECT name, sum(hashtext(concat(checksum, CASE WHEN strpos(definition, ' :') = 0 THEN definition
    ELSE regexp_replace(definition, ' :(?:(?:stmt_|name_)?location|stmt_len|(?:rexpr_)?list_(?:start|end)) -?[0-9]+', '', 'g') END)))
FROM part LEFT JOIN comment ON (classoid, objoid) = (catalog, id) GROUP BY name

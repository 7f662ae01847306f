-- The benchmark group "aged" runs this file when the store has only the data of the user "original". It saves that data,
-- and defines add_copies. The bodies of records, documents and schedules are copied unchanged.

-- The copies are consistent, so checking their foreign keys would only take time.
SET session_replication_role = replica;

CREATE TEMP TABLE original_runs AS SELECT * FROM runs;
CREATE TEMP TABLE original_records AS SELECT * FROM records;
CREATE TEMP TABLE original_labels AS SELECT * FROM run_labels;
CREATE TEMP TABLE original_endings AS SELECT * FROM run_endings;
CREATE TEMP TABLE original_feedback AS SELECT * FROM run_feedback;
CREATE TEMP TABLE original_file_bytes AS SELECT * FROM run_file_bytes;
CREATE TEMP TABLE original_notes AS SELECT * FROM notes WHERE principal = 'original';
CREATE TEMP TABLE original_schedules AS SELECT * FROM schedules;
CREATE TEMP TABLE original_memory AS SELECT * FROM memory_files;
CREATE TEMP TABLE original_audit AS SELECT * FROM audit LIMIT 2;
CREATE TEMP TABLE original_usage AS SELECT * FROM usage_totals;
CREATE TEMP TABLE original_grants AS SELECT * FROM psych_tokens.records;
-- Each copy has its own messages, and shares the other documents, such as the Spec and its tools.
CREATE TEMP TABLE original_messages AS SELECT * FROM documents WHERE position('"role"' IN body) > 0;
CREATE TEMP TABLE original_links AS SELECT * FROM document_links WHERE source IN (SELECT digest FROM original_messages);
CREATE TEMP TABLE original_references AS SELECT *, digest IN (SELECT digest FROM original_messages) AS is_message FROM run_documents;

-- The ID of a sub-agent's Run starts with that of its root, and so must its copy's.
CREATE FUNCTION copied_id(id TEXT, n BIGINT) RETURNS TEXT LANGUAGE sql
RETURN CASE id WHEN '' THEN '' ELSE 'run_' || md5(n || split_part(id, '-', 1)) || substr(id, strpos(id || '-', '-')) END;

-- Each copy belongs to a user of its own, and half of those to the tenant acme. Each is 17 minutes older than the one before
-- it, so the traffic of a day does not depend on the size of the store, and 300,000 Runs span a year.
CREATE PROCEDURE add_copies(first BIGINT, last BIGINT) LANGUAGE plpgsql AS $$ BEGIN
	CREATE TEMP TABLE copies ON COMMIT DROP AS
	SELECT n, CASE n % 2 WHEN 0 THEN 'acme' ELSE 'tenant' || n % 10 END AS new_tenant, 'copy' || n AS new_user,
		n * 100 AS shift, n * 17 * 60 * 1000000000 AS age
	FROM generate_series(last, first, -1) AS n;

	INSERT INTO runs OVERRIDING SYSTEM VALUE
	SELECT id - shift, copied_id(run_id, n), new_tenant, new_user, spec, version, status, reason, expires_at, owner, started_at - age, changed_at - age,
		format, executor, suspended_until, waits_for, retry_at, kind, copied_id(conversation, n), tokens, cost, outcome, call_error, run_error,
		client, preview, search_text, metadata
	FROM copies, original_runs ORDER BY 1;
	INSERT INTO records SELECT run - shift, seq, at - age, type, body, tracked
	FROM copies, LATERAL (SELECT * FROM original_records WHERE n > 0 OFFSET 0) AS in_order;
	-- The threads and orders of a copy are its own. It shares the metadata plan=pro, the score, and the tools, whose labels are short.
	INSERT INTO run_labels SELECT run - shift,
		CASE WHEN length(label) < 32 OR label IN (left(encode(sha256('4:planpro'), 'hex'), 32), left(encode(sha256('score:-1'), 'hex'), 32))
			THEN label ELSE md5(n || label) END,
		new_tenant, started_at - age
	FROM copies, original_labels ORDER BY 1;
	INSERT INTO run_endings SELECT run - shift, turns, answer FROM copies, original_endings ORDER BY 1;
	INSERT INTO run_feedback SELECT run - shift, new_tenant, new_user, score, at - age, comment FROM copies, original_feedback;
	INSERT INTO run_file_bytes SELECT run - shift, copied_id(run_id, n), new_tenant, new_user, copied_id(source, n), inherited, written
	FROM copies, original_file_bytes;

	INSERT INTO documents SELECT md5(n || digest), body FROM copies, original_messages;
	INSERT INTO document_links SELECT md5(n || source), md5(n || digest) FROM copies, original_links;
	INSERT INTO run_documents SELECT run - shift, CASE WHEN is_message THEN md5(n || digest) ELSE digest END FROM copies, original_references ORDER BY 1;

	INSERT INTO notes SELECT new_tenant, new_user, name, value, expires_at FROM copies, original_notes;
	INSERT INTO schedules SELECT 'sch_' || left(md5(n || id), 20), new_tenant, new_user, revision, due_at, holds, body FROM copies, original_schedules;
	INSERT INTO memory_files SELECT new_tenant, new_user, name, path, version, size, labels, run_id, updated_at, content FROM copies, original_memory;
	INSERT INTO audit OVERRIDING SYSTEM VALUE
	SELECT id - shift, md5(n || write_id), at - age, actor_tenant, actor_principal, action, new_tenant, target, detail FROM copies, original_audit ORDER BY 1;
	INSERT INTO usage_totals SELECT new_tenant, (day::date - (n * 17 / 1440)::int)::text, spec, endpoint, model, requests, estimated, input, output,
		cache_read, cache_write, reasoning, cost
	FROM copies, original_usage ON CONFLICT DO NOTHING;
	INSERT INTO psych_tokens.records SELECT new_tenant::bytea, new_user::bytea, url, name, version, value FROM copies, original_grants WHERE n % 7 = 0;
END $$;

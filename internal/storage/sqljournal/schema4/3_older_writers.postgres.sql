-- An older process may have cached a Run or document that has since been deleted. A unique
-- violation makes it drop its caches and retry. Bodies are matched as text, because the JSON
-- operators reject escaped NUL characters. The function runs with its owner's privileges, because
-- the older process's role has none on the new tables.
CREATE FUNCTION psych_journal.track_record() RETURNS trigger LANGUAGE plpgsql
SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	referenced TEXT;
BEGIN
	PERFORM FROM psych_journal.runs WHERE id = NEW.run
		AND (NEW.seq = 1 OR EXISTS (SELECT FROM psych_journal.records WHERE run = NEW.run AND seq = NEW.seq - 1)) FOR KEY SHARE;
	IF NOT FOUND THEN
		RAISE unique_violation USING MESSAGE = 'the run was deleted';
	END IF;
	INSERT INTO psych_journal.unindexed_runs VALUES (NEW.run) ON CONFLICT DO NOTHING;
	IF NEW.type NOT IN ('run_started', 'turn_started') THEN
		RETURN NEW;
	END IF;
	FOR referenced IN
		WITH fields AS (SELECT regexp_matches(encode(NEW.body, 'escape'), '"(version|history|offer)":"([^"]+)"', 'g') AS field)
		SELECT field[2] FROM fields
		UNION ALL
		SELECT (regexp_matches(encode(body, 'escape'), '"long":"([^"]+)"', 'g'))[1]
			FROM fields JOIN psych_journal.documents ON digest = field[2] WHERE field[1] = 'history'
	LOOP
		PERFORM FROM psych_journal.documents WHERE digest = referenced FOR KEY SHARE;
		IF NOT FOUND THEN
			RAISE unique_violation USING MESSAGE = 'a document of the run was deleted';
		END IF;
		INSERT INTO psych_journal.run_documents VALUES (NEW.run, referenced) ON CONFLICT DO NOTHING;
	END LOOP;
	RETURN NEW;
END $$;
CREATE TRIGGER track_record BEFORE INSERT ON psych_journal.records
	FOR EACH ROW WHEN (NEW.tracked IS NULL) EXECUTE FUNCTION psych_journal.track_record();
REVOKE ALL ON FUNCTION psych_journal.track_record() FROM PUBLIC;

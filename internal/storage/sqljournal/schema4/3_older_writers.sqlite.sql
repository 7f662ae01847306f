-- An older process may have cached a Run or document that has since been deleted. A constraint
-- error makes it drop its caches and retry.
CREATE TRIGGER track_record AFTER INSERT ON records WHEN NEW.tracked IS NULL BEGIN
	INSERT INTO unindexed_runs VALUES (NEW.run) ON CONFLICT DO NOTHING;
	INSERT INTO run_documents SELECT NEW.run, value FROM json_each(CAST(NEW.body AS TEXT))
		WHERE NEW.type IN ('run_started', 'turn_started') AND key IN ('version', 'history', 'offer') ON CONFLICT DO NOTHING;
	INSERT INTO run_documents SELECT NEW.run, value ->> 'long' FROM documents, json_each(CAST(documents.body AS TEXT))
		WHERE NEW.type = 'run_started' AND digest = CAST(NEW.body AS TEXT) ->> 'history' AND value ->> 'long' IS NOT NULL
		ON CONFLICT DO NOTHING;
	SELECT RAISE(FAIL, 'the run or one of its documents was deleted')
		WHERE NOT EXISTS (SELECT 1 FROM runs WHERE id = NEW.run)
		OR EXISTS (SELECT 1 FROM run_documents WHERE run = NEW.run AND digest NOT IN (SELECT digest FROM documents));
END;

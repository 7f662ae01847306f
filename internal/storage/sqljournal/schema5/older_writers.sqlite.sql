-- See older_writers.postgres.sql.
CREATE TRIGGER delete_details AFTER DELETE ON runs BEGIN
	DELETE FROM run_endings WHERE run = OLD.id;
	DELETE FROM run_feedback WHERE run = OLD.id;
END;

-- An older process deletes Runs without knowing these tables.
ALTER TABLE psych_journal.run_endings ADD FOREIGN KEY (run) REFERENCES psych_journal.runs ON DELETE CASCADE;
ALTER TABLE psych_journal.run_feedback ADD FOREIGN KEY (run) REFERENCES psych_journal.runs ON DELETE CASCADE;

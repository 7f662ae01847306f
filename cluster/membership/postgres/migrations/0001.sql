CREATE SEQUENCE psych_cluster.epochs;

-- A lease expires at "until", by this database's clock. Joins and renewals delete expired rows.
CREATE TABLE psych_cluster.members (
	id TEXT COLLATE "C" PRIMARY KEY,
	node TEXT COLLATE "C" NOT NULL UNIQUE,
	address TEXT COLLATE "C" NOT NULL,
	control TEXT COLLATE "C" NOT NULL,
	epoch BIGINT NOT NULL,
	draining BOOLEAN NOT NULL,
	joined TIMESTAMPTZ NOT NULL,
	until TIMESTAMPTZ NOT NULL
);

-- Every change to the member list notifies watchers, including manual ones. Renewals do not.
CREATE FUNCTION psych_cluster.tell() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
	PERFORM pg_notify('psych_cluster', '');
	RETURN NULL;
END
$$;
CREATE TRIGGER tell AFTER INSERT OR DELETE OR UPDATE OF draining ON psych_cluster.members
	FOR EACH ROW EXECUTE FUNCTION psych_cluster.tell();

package api

// DatabaseOn returns the name of the database or cache whose default port this is, or "". The list has no port that
// other kinds of software commonly use, because a Compose project may not publish these ports by accident.
func DatabaseOn(port uint16) string {
	switch port {
	case 1433:
		return "SQL Server"
	case 1521:
		return "Oracle"
	case 2379:
		return "etcd"
	case 3306, 33060:
		return "MySQL"
	case 5432:
		return "PostgreSQL"
	case 5984:
		return "CouchDB"
	case 6333, 6334:
		return "Qdrant"
	case 6379, 26379:
		return "Redis"
	case 6432:
		return "PgBouncer"
	case 7474, 7687:
		return "Neo4j"
	case 8529:
		return "ArangoDB"
	case 9042:
		return "Cassandra"
	case 9200, 9300:
		return "Elasticsearch"
	case 11211:
		return "Memcached"
	case 26257:
		return "CockroachDB"
	case 27017:
		return "MongoDB"
	case 28015:
		return "RethinkDB"
	}
	return ""
}

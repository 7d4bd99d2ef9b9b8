package e2e

// composeProject describes how to use and change one of the Compose projects in testdata/projects. Its scripts run on a
// host outside the cluster, and $NODE is a node's IP address.
type composeProject struct {
	name string
	// always is set for the projects that every run of the tests includes.
	always bool
	// needsApps is set if the project uses the images or clients of testbed.Apps.
	needsApps bool
	// write stores data in the project. It is repeated until it succeeds, and does not run after the edits.
	write string
	// read prints the data and the version of the project.
	read  string
	edits []projectEdit
	// before and after are the texts that read must print before and after the edits.
	before, after []string
	// question is a text of the refusal that the first deployment gets without --yes, if there is one.
	question string
}

// projectEdit replaces a text in a file of a project.
type projectEdit struct{ file, old, new string }

var composeProjects = []composeProject{
	{
		name:   "guestbook",
		always: true,
		write:  `curl -fsS -d kept $NODE:8001/api/entries`,
		read:   `curl -fsS $NODE:8001/ $NODE:8001/api/entries`,
		edits:  []projectEdit{{"public/index.html", "v1", "v2"}, {".env", "64mb", "32mb"}},
		before: []string{"Guestbook v1", "kept", "67108864"},
		after:  []string{"Guestbook v2", "kept", "33554432"},
	},
	{
		name:   "reports",
		always: true,
		write:  `psql postgresql://postgres:example@$NODE:5402 -c "INSERT INTO sales VALUES ('kept') ON CONFLICT DO NOTHING"`,
		read:   `curl -fsS $NODE:8002/cgi-bin/report`,
		edits:  []projectEdit{{"migrations/views.sql", "v1", "v2"}},
		before: []string{"report v1: kept", "migrations: 1\n"},
		after:  []string{"report v2: kept", "migrations: 2\n"},
	},
	{
		name:      "blog",
		needsApps: true,
		write:     `curl -fsS -d title=kept $NODE:8003/index.php`,
		read:      `curl -fsS $NODE:8003/`,
		edits:     []projectEdit{{"src/index.php", "v1", "v2"}, {"database.env", "MARIADB_USER", "TZ=UTC\nMARIADB_USER"}},
		before:    []string{"Blog v1", "kept"},
		after:     []string{"Blog v2", "kept"},
	},
	{
		name:      "jobs",
		needsApps: true,
		write:     `curl -fsS -X POST $NODE:8004/kept`,
		read:      `curl -fsS $NODE:8004/`,
		edits:     []projectEdit{{"app.py", "v1", "v2"}},
		before:    []string{"web v1", "kept by worker v1"},
		after:     []string{"web v2", "kept by worker v2"},
	},
	{
		name:  "cache",
		write: `redis-cli -e -h $NODE -p 6305 set key kept`,
		read: `echo primary $(redis-cli -h $NODE -p 6305 get key) $(redis-cli -h $NODE -p 6305 config get maxmemory-policy)
			echo replica $(redis-cli -h $NODE -p 6306 get key); redis-cli -h $NODE -p 6306 info replication`,
		edits:  []projectEdit{{"redis.conf", "allkeys-lru", "allkeys-lfu"}},
		before: []string{"primary kept maxmemory-policy allkeys-lru", "replica kept", "master_link_status:up"},
		after:  []string{"primary kept maxmemory-policy allkeys-lfu", "replica kept", "master_link_status:up"},
	},
	{
		name:      "balancer",
		needsApps: true,
		write:     `curl -fsS -X PUT -d kept $NODE:8006/uploads/file`,
		read:      `for i in 1 2 3 4; do curl -fsS -w ' from %header{x-served-by}\n' $NODE:8006/uploads/file; done`,
		edits:     []projectEdit{{"haproxy/haproxy.cfg", "v1", "v2"}},
		before:    []string{"kept from app1 v1", "kept from app2 v1"},
		after:     []string{"kept from app1 v2", "kept from app2 v2"},
	},
	{
		// Prometheus writes its own data: the samples with the old label must still be there after the change.
		name:      "monitoring",
		needsApps: true,
		write:     `curl -fsS $NODE:9007/-/ready`,
		read:      `curl -fsS -d 'query=last_over_time(site_info[1h])' $NODE:9007/api/v1/query`,
		edits:     []projectEdit{{"prometheus/targets/nodes.yml", "v1", "v2"}},
		before:    []string{`"config":"v1"`, `"name":"kept"`},
		after:     []string{`"config":"v1"`, `"config":"v2"`},
	},
	{
		name:      "sensors",
		needsApps: true,
		write:     `mosquitto_pub -h $NODE -p 1808 -q 1 -r -t home/note -m kept`,
		read:      `mosquitto_sub -h $NODE -p 1808 -t 'home/#' -C 2 -W 10`,
		edits:     []projectEdit{{"sensor.sh", "v1", "v2"}, {"mosquitto/config/mosquitto.conf", "1000", "2000"}},
		before:    []string{"firmware v1", "kept"},
		after:     []string{"firmware v2", "kept"},
	},
	{
		name:   "routed",
		write:  `curl -fsS -H 'Host: shop.test' -X PUT -d kept $NODE/files/uploads/file`,
		read:   `curl -fsS -i -H 'Host: shop.test' $NODE/ $NODE/files/uploads/file`,
		edits:  []projectEdit{{"site/index.html", "v1", "v2"}, {"nginx.conf", "dav_methods PUT;", "add_header X-Uploads closed;"}},
		before: []string{"Shop v1", "kept"},
		after:  []string{"Shop v2", "kept", "X-Uploads: closed"},
	},
	{
		name:   "wiki",
		write:  `curl -fsS -X PUT -d kept $NODE:8010/uploads/page`,
		read:   `curl -fsS -i $NODE:8010/ $NODE:8010/uploads/page; redis-cli -h $NODE -p 6310 ping`,
		edits:  []projectEdit{{"site/index.html", "v1", "v2"}, {".env", "staging", "production"}},
		before: []string{"Wiki v1", "X-Environment: staging", "kept", "PONG"},
		after:  []string{"Wiki v2", "X-Environment: production", "kept", "PONG"},

		question: "compose.override.yaml would open port 8010",
	},
}

package cli

// staleCommands lists the commands that work on a manager without a quorum, from its own copy of the state. They
// only show state to the user, or connect the user to a task. A command that changes the cluster, waits for a
// state, or gives a verdict in its exit code must not be listed.
var staleCommands = []string{
	"ps", "explain", "df", "audit",
	"logs", "exec", "cp", "port-forward",
	"compose ps", "compose ls", "compose logs", "compose exec", "compose cp", "compose port", "compose images",
	"node ls", "node inspect", "node ps",
	"service ls", "service inspect", "service ps", "service logs", "service explain", "service history", "service runs",
	"stack ls", "stack ps", "stack services", "stack status", "stack history",
	"config ls", "config inspect",
	"secret ls", "secret inspect",
	"network ls", "network inspect",
	"volume ls", "volume inspect",
	"policy ls", "policy inspect",
	"env ls", "quota ls", "quota inspect",
	"role ls", "role inspect",
	"http ls", "dns-provider ls", "hook ls", "notify ls", "registry ls", "token ls",
}

package api

// A daemon adds these headers to the response of /_ping on its socket. The command line uses them to
// choose a daemon.
const (
	// ManagerOfHeader has the ID of the cluster, if the node is a manager.
	ManagerOfHeader = "Shoal-Manager-Of"
	// JoinedAtHeader has the time, in RFC 3339, at which the running daemon last started to work for a cluster. The header
	// stays after the node has left.
	JoinedAtHeader = "Shoal-Joined-At"
)

// Package rpc has both ends of the requests between nodes, except for the session.
// call.go has the types that declare each request once, for the server and the caller.
// client.go finds and asks the leader, forward.go keeps the connection over which
// API requests are forwarded to it, and server.go serves endpoints, each with a
// rule that says which peers may call it.
package rpc

package httpapi

import (
	"net"
	"os/user"
	"strconv"

	"golang.org/x/sys/unix"
)

// peerOf returns the name of the user and the ID of the process at the other end of a unix socket, or zero values.
func peerOf(conn *net.UnixConn) (name string, pid int32) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return "", 0
	}
	var peer *unix.Ucred
	if err := raw.Control(func(fd uintptr) { peer, _ = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) }); err != nil || peer == nil {
		return "", 0
	}
	id := strconv.FormatUint(uint64(peer.Uid), 10)
	if u, err := user.LookupId(id); err == nil {
		return u.Username, peer.Pid
	}
	return "uid " + id, peer.Pid
}

package router

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"io/fs"
	"os"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

// A returning TLS client presents a session ticket, which saves both sides the signature operation and half
// of the round trips. The ticket keys are stored in a file, so that tickets stay valid when the proxy process
// restarts.

const (
	ticketsFile = "tickets"
	ticketTime  = 24 * time.Hour // how often a new session ticket key is generated
	ticketKeys  = 3              // number of session ticket keys that are accepted; new tickets use the first key
)

// ticketKeysOf reads the TLS session ticket keys from their file. It adds a new key if the newest key is too old.
func ticketKeysOf(dir directory) (keys [][32]byte, err error) {
	path := dir.path(ticketsFile)
	old, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	info, statErr := os.Stat(path)
	if len(old) < 32 || len(old)%32 != 0 || statErr != nil || time.Since(info.ModTime()) > ticketTime {
		fresh := make([]byte, 32)
		_, _ = rand.Read(fresh) // rand.Read never fails.
		if len(old)%32 == 0 {
			fresh = append(fresh, old...)
		}
		old = fresh[:min(len(fresh), ticketKeys*32)]
		if err := atomicfile.Write(path, old, 0o600); err != nil {
			return nil, err
		}
	}
	for ; len(old) >= 32; old = old[32:] {
		keys = append(keys, [32]byte(old))
	}
	return keys, nil
}

// rotateTicketKeys rotates the session ticket keys of a TLS server until ctx is canceled.
func rotateTicketKeys(ctx context.Context, dir directory, c *tls.Config, complain func(string, ...any)) {
	for range notify.NowAndEvery(ctx, time.Hour) {
		if keys, err := ticketKeysOf(dir); err != nil {
			complain("update the TLS session ticket keys: %v", err)
		} else {
			c.SetSessionTicketKeys(keys)
		}
	}
}

package router

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

const (
	accessDir = "access"
	// maxAccess is the size at which a service's access log is rotated. One old file is kept.
	maxAccess = 16 << 20
	// accessQueue limits the number of queued log entries. Entries are dropped if the disk cannot keep up
	// with the clients.
	accessQueue = 16 << 10
	// accessEvery is how often queued log entries are written to disk.
	accessEvery = 200 * time.Millisecond
	// accessAge is how long the access log of a service is kept after its last request.
	accessAge = 14 * 24 * time.Hour
)

// accessLog writes the access logs of all services in the background, so that requests never wait for the disk.
type accessLog struct {
	dir     string
	arrived notify.Chan // It is notified when the queue gets its first entry.

	mu    sync.Mutex
	queue []Entry
}

func newAccessLog(dir string) *accessLog {
	return &accessLog{dir: filepath.Join(dir, accessDir), arrived: notify.NewChan()}
}

func (l *accessLog) add(x *exchange, took time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch len(l.queue) {
	case accessQueue:
		return
	case 0:
		l.arrived.Notify()
	}
	l.queue = append(l.queue, Entry{
		ID: x.id.String(), Service: x.target.Service,
		Time: x.start, Client: x.client.text, User: x.user, Method: x.r.Method, Host: x.r.Host, Path: x.uri, Protocol: x.r.Proto,
		Status: x.status, Bytes: x.bytes, Seconds: took.Seconds(), Task: x.task, Route: x.target.Name, Referer: x.referer, UserAgent: x.agent, Problem: x.problem,
	})
}

// take returns the queued entries, and reuses the memory of spare for further entries. An idle log keeps no memory.
func (l *accessLog) take(spare []Entry) []Entry {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.queue) == 0 {
		l.queue = nil
		return nil
	}
	entries := l.queue
	l.queue = spare[:0]
	return entries
}

// run writes log entries until done is closed, and then writes the remaining entries.
func (l *accessLog) run(done <-chan struct{}, complain func(string, ...any)) {
	sweep := time.NewTicker(time.Hour)
	defer sweep.Stop()
	if err := os.MkdirAll(l.dir, 0o700); err != nil {
		complain("create the directory of access logs: %v", err)
	}
	lines, failed := map[string][]byte{}, false
	var entries []Entry
	for ended := false; !ended; {
		select {
		case <-done:
			ended = true
		case <-sweep.C:
			l.sweep()
		case <-l.arrived:
			select { // Collect further entries, so that they share a write.
			case <-done:
			case <-time.After(accessEvery):
			}
		}
		entries = l.take(entries)
		for i := range entries {
			e := &entries[i]
			lines[e.Service] = append(e.appendJSON(lines[e.Service]), '\n')
		}
		clear(entries)
		if len(entries) > 0 {
			l.arrived.Notify() // If no further entry arrives, the next round frees the buffers.
		}
		for service, b := range lines {
			if len(b) == 0 {
				delete(lines, service) // The service had no requests since the last write.
				continue
			}
			err := l.write(service, b)
			// The directory is missing after the node has left the cluster.
			if err != nil && !failed && !errors.Is(err, fs.ErrNotExist) {
				complain("write an access log: %v", err)
			}
			failed = err != nil
			lines[service] = b[:0]
		}
	}
}

// write opens the log file for each write. That way, thousands of services do not need thousands of file
// descriptors, and an old router process that is still finishing requests notices when its replacement
// rotates the file.
func (l *accessLog) write(service string, lines []byte) error {
	path := accessPath(l.dir, service)
	f, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(lines)
	info, statErr := f.Stat()
	if err = errors.Join(err, statErr, f.Close()); err == nil && info.Size() >= maxAccess {
		err = os.Rename(path, path+oldSuffix)
	}
	return err
}

const oldSuffix = ".old"

// accessPath returns the path of a service's access log. Service IDs never contain path separators, but they
// are replaced anyway for safety.
func accessPath(dir, service string) string {
	return filepath.Join(dir, strings.ReplaceAll(service, string(filepath.Separator), "_")+".log")
}

func (l *accessLog) sweep() {
	_ = filepath.WalkDir(l.dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return nil // The next cleanup tries this file again.
		}
		if info, err := d.Info(); err == nil && time.Since(info.ModTime()) > accessAge {
			_ = os.Remove(path)
		}
		return nil
	})
}

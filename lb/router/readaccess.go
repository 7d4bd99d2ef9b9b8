package router

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"time"
)

// followEvery is the polling interval for new entries when an access log is followed.
const followEvery = 250 * time.Millisecond

// ReadAccess reads a service's access log. If since is not zero, it skips older entries. If tail is not
// negative, it returns only the last tail entries. If follow is true, it continues with new entries until ctx
// is canceled. dir is Config.Dir.
func ReadAccess(ctx context.Context, dir, service string, since time.Time, tail int, follow bool) iter.Seq2[Entry, error] {
	path := accessPath(filepath.Join(dir, accessDir), service)
	return func(yield func(Entry, error) bool) {
		var last []Entry // the most recent existing entries, kept for tail
		each := func(e Entry) bool {
			switch {
			case e.Time.Before(since) || tail == 0:
			case tail < 0:
				return yield(e, nil)
			default:
				if len(last) >= 2*tail {
					last = append(last[:0], last[len(last)-tail:]...)
				}
				last = append(last, e)
			}
			return true
		}
		if old, err := os.Open(path + oldSuffix); err == nil {
			_, more := readEntries(old, 0, each)
			_ = old.Close()
			if !more {
				return
			}
		}
		f, err := os.Open(path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			yield(Entry{}, err)
			return
		}
		defer func() { _ = f.Close() }() // Close the file that was opened last. If f is nil, Close returns a harmless error.
		at := int64(0)
		if f != nil {
			more := false
			if at, more = readEntries(f, 0, each); !more {
				return
			}
		}
		for _, e := range last[max(0, len(last)-max(tail, 0)):] {
			if !yield(e, nil) {
				return
			}
		}
		tick := time.NewTicker(followEvery)
		defer tick.Stop()
		for follow {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
			}
			more := true
			if f != nil {
				if at, more = readEntries(f, at, func(e Entry) bool { return yield(e, nil) }); !more {
					return
				}
			}
			if next, err := os.Open(path); err == nil {
				if f != nil && sameFile(f, next) {
					_ = next.Close()
					continue
				}
				if f != nil { // The log was rotated. Read the entries that were written to the old file after the last read.
					_, more = readEntries(f, at, func(e Entry) bool { return yield(e, nil) })
					_ = f.Close()
				}
				if f, at = next, 0; !more {
					return
				}
			}
		}
	}
}

func sameFile(a, b *os.File) bool {
	x, err := a.Stat()
	y, err2 := b.Stat()
	return err == nil && err2 == nil && os.SameFile(x, y)
}

// readEntries reads complete lines starting at an offset and returns the offset of the next line. It skips
// lines that are not valid entries, such as a line truncated by a crash.
func readEntries(f *os.File, from int64, each func(Entry) bool) (next int64, more bool) {
	if _, err := f.Seek(from, io.SeekStart); err != nil {
		return from, true
	}
	r := bufio.NewReaderSize(f, 64<<10)
	for {
		line, err := r.ReadBytes('\n')
		if err != nil {
			return from, true // The rest of the line has not been written yet.
		}
		from += int64(len(line))
		var e Entry
		if json.Unmarshal(line, &e) == nil && !each(e) {
			return from, false
		}
	}
}

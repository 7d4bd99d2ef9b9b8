package router

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"iter"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// followEvery is the polling interval for new entries when an access log is followed.
const followEvery = 250 * time.Millisecond

// AccessQuery selects entries from the access logs of this node.
type AccessQuery struct {
	api.RequestQuery
	Since time.Time // Requests that finished earlier are skipped.
	Tail  int       // The number of selected entries to return from the end. A negative number returns all.
	// Follow continues with new entries until the context is canceled.
	Follow bool
}

// ReadAccess returns the selected entries of the access logs, merged by the time at which their requests finished. dir is
// Config.Dir.
func ReadAccess(ctx context.Context, dir string, q AccessQuery) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		filter, err := newAccessFilter(q)
		if err != nil {
			yield(Entry{}, err)
			return
		}
		logs := &accessFiles{dir: filepath.Join(dir, accessDir), current: map[string]*accessFile{}}
		logs.services = slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(slices.Clone(q.Services), maps.Values(q.Tasks)))))
		defer logs.close()

		files, err := logs.openAll(q)
		lines := limitLines(mergeFiles(ctx, files, filter), q)
		for err == nil {
			for line := range lines {
				if e, ok := line.decode(); ok && !yield(e, nil) {
					return
				}
			}
			if !q.Follow {
				return
			}
			select {
			case <-ctx.Done():
				return
			case <-time.After(followEvery):
			}
			files, err = logs.poll()
			lines = mergeFiles(ctx, files, filter)
		}
		yield(Entry{}, err)
	}
}

// accessFiles holds the open access logs of some services.
type accessFiles struct {
	dir      string
	services []string
	current  map[string]*accessFile // by service ID
	rotated  []*accessFile          // These are closed once they have been read.
}

// openAll opens both files of each service.
func (a *accessFiles) openAll(q AccessQuery) ([]*accessFile, error) {
	files, err := a.poll()
	if err != nil {
		return nil, err
	}
	for _, service := range a.services {
		old, err := openAccessFile(service, accessPath(a.dir, service)+oldSuffix)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return nil, err
		}
		a.rotated = append(a.rotated, old)
		// The current file may have been rotated just now.
		if current := a.current[service]; current == nil || !os.SameFile(current.info, old.info) {
			files = append(files, old)
		}
	}
	for _, f := range files {
		// File times come from a coarser clock than the times of requests.
		if q.Tail == 0 || f.info.ModTime().Add(time.Minute).Before(q.Since) {
			f.offset = f.info.Size()
		}
	}
	return files, nil
}

// poll returns the files that may have new entries. It notes their sizes at nearly the same moment, so that reading them
// up to these sizes leaves out no entry that is older than a returned entry.
func (a *accessFiles) poll() ([]*accessFile, error) {
	a.closeRotated()
	for _, service := range a.services {
		path, known := accessPath(a.dir, service), a.current[service]
		info, err := os.Stat(path)
		if err == nil && (known == nil || !os.SameFile(info, known.info)) {
			var next *accessFile
			if next, err = openAccessFile(service, path); err == nil {
				a.current[service] = next
				if known != nil {
					a.rotated = append(a.rotated, known)
				}
			}
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	files := slices.AppendSeq(slices.Clone(a.rotated), maps.Values(a.current))
	for _, f := range files {
		info, err := f.file.Stat()
		if err != nil {
			return nil, err
		}
		f.info = info
	}
	return files, nil
}

func (a *accessFiles) closeRotated() {
	for _, f := range a.rotated {
		_ = f.file.Close() // The file was only read.
	}
	a.rotated = nil
}

func (a *accessFiles) close() {
	a.rotated = slices.AppendSeq(a.rotated, maps.Values(a.current))
	a.closeRotated()
}

// mergeFiles returns the selected lines of several files in the order of time.
func mergeFiles(ctx context.Context, files []*accessFile, filter *accessFilter) iter.Seq[accessLine] {
	type head struct {
		line accessLine
		from *accessFile
	}
	return func(yield func(accessLine) bool) {
		var heads []head // The oldest line is last.
		advance := func(f *accessFile) {
			if line, ok := f.next(ctx, filter); ok {
				i, _ := slices.BinarySearchFunc(heads, line, func(h head, line accessLine) int { return byEnd(line, h.line) })
				heads = slices.Insert(heads, i, head{line, f})
			}
		}
		for _, f := range files {
			advance(f)
		}
		for len(heads) > 0 {
			oldest := heads[len(heads)-1]
			heads = heads[:len(heads)-1]
			if !yield(oldest.line) {
				return
			}
			advance(oldest.from)
		}
	}
}

// limitLines returns only the last or the slowest lines, if the query asks for that.
func limitLines(lines iter.Seq[accessLine], q AccessQuery) iter.Seq[accessLine] {
	if q.Tail < 0 && q.Slowest <= 0 {
		return lines
	}
	limit := q.Tail
	if q.Slowest > 0 {
		limit = q.Slowest
	}
	var kept []accessLine
	cut := func() {
		if q.Slowest > 0 {
			slices.SortFunc(kept, func(a, b accessLine) int { return cmp.Compare(a.took, b.took) })
		}
		kept = slices.Delete(kept, 0, max(0, len(kept)-limit))
	}
	for line := range lines {
		if kept = append(kept, line); len(kept)/2 >= limit {
			cut()
		}
	}
	cut()
	if q.Slowest > 0 {
		slices.SortFunc(kept, byEnd)
	}
	return slices.Values(kept)
}

func byEnd(a, b accessLine) int {
	return cmp.Or(a.ended.Compare(b.ended), cmp.Compare(a.service, b.service))
}

package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// RecordFile is the name of the file to which an application of kind DB appends its records, one on each line.
const RecordFile = "records"

// ReadRecords returns the records in a directory. A directory without a record file has none.
func ReadRecords(dir string) ([]string, error) {
	return parseRecords(os.ReadFile(filepath.Join(dir, RecordFile)))
}

// MountedRecords returns the records that a running database sees now, by the target of each mount.
func (e *Engine) MountedRecords(containerID string) (map[string][]string, error) {
	found := map[string][]string{}
	var problems []error
	e.ifRunning(containerID, func(c *instance) {
		for _, dir := range c.process.dirs {
			records, err := parseRecords(dir.root.ReadFile(RecordFile))
			found[dir.mount.Target] = records
			problems = append(problems, err)
		}
	})
	return found, errors.Join(problems...)
}

func parseRecords(text []byte, err error) ([]string, error) {
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return strings.Fields(string(text)), err
}

// recordDir is a directory that a database has mounted. Like a mount, it stays the same directory if it is renamed.
type recordDir struct {
	mount Mount
	root  *os.Root
}

// openRecords reads the records in each writable directory of a database, and begins to write new ones.
func (e *Engine) openRecords(c *instance) {
	p := c.process
	for _, m := range c.mounts {
		if info, err := os.Stat(e.HostPath(m.Source)); !m.Writable || err != nil || !info.IsDir() {
			continue
		}
		if err := e.openRecordDir(c, m); err != nil {
			e.emit(Event{Kind: Unsupported, Detail: fmt.Sprintf("a database in %s: %v", m.Source, err)})
		}
	}
	if len(p.dirs) > 0 {
		e.scheduleWrite(c)
	}
}

func (e *Engine) openRecordDir(c *instance, m Mount) error {
	if !e.inSandbox(e.HostPath(m.Source)) {
		return fmt.Errorf("the directory is outside of %s", e.cfg.Sandbox)
	}
	root, err := os.OpenRoot(e.HostPath(m.Source))
	if err != nil {
		return err
	}
	c.process.dirs = append(c.process.dirs, recordDir{mount: m, root: root})
	records, err := parseRecords(root.ReadFile(RecordFile))
	if err != nil {
		return err
	}
	e.emit(Event{Kind: Opened, Container: c.snapshot(), Volume: m.Volume, Path: m.Source, Records: records})
	return nil
}

// scheduleWrite plans the next write. Its time is random to the nanosecond, so on a virtual clock no other goroutine
// runs at that time, and the container cannot be frozen between the check and the write.
func (e *Engine) scheduleWrite(c *instance) {
	e.after(c, e.vary(time.Second), func() {
		if !c.process.cgroup.frozen() {
			e.writeRecord(c)
		}
		e.scheduleWrite(c)
	})
}

// writeRecord appends the same record to each directory, so that a checker can tell whether the copies of several
// volumes are from one point in time.
func (e *Engine) writeRecord(c *instance) {
	c.records++
	record := fmt.Sprintf("%s/%s/%d", e.cfg.Hostname, c.id[:12], c.records)
	for _, dir := range c.process.dirs {
		// The database survives a failed write, for example on a full disk. It only does not confirm the record.
		if dir.append(record) == nil {
			e.emit(Event{Kind: Wrote, Container: c.snapshot(), Volume: dir.mount.Volume, Path: dir.mount.Source, Record: record})
		}
	}
}

// append writes a whole record or nothing.
func (d recordDir) append(record string) error {
	file, err := d.root.OpenFile(RecordFile, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	defer file.Close()
	before, err := file.Stat()
	if err != nil {
		return err
	}
	if _, err := file.WriteString(record + "\n"); err != nil {
		return errors.Join(err, file.Truncate(before.Size()))
	}
	return nil
}

func (p *process) closeRecords() {
	for _, dir := range p.dirs {
		_ = dir.root.Close() // Closing a directory cannot lose data.
	}
}

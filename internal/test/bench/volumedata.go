package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

const (
	pageSize       = 8 << 10 // PostgreSQL's page size
	smallFileCount = 100_000
	smallFileSize  = 4000
)

// noise returns a stream of incompressible random data that differs on each call.
func noise() io.Reader {
	return rand.NewChaCha8([32]byte(fmt.Appendf(nil, "%032x", rand.Uint64())))
}

func writeLarge(path string, size int64) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	_, err = io.CopyBuffer(struct{ io.Writer }{f}, io.LimitReader(noise(), size), make([]byte, 1<<20))
	return errors.Join(err, f.Close())
}

// changeLarge overwrites 1% of a file, either in single pages scattered over the file, as a database does, or
// in one contiguous range.
func changeLarge(path string, size int64, scattered bool) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	data, pages := noise(), int(size/pageSize)
	for i, page := range rand.Perm(pages)[:pages/100] {
		if !scattered {
			page = pages/2 + i
		}
		if _, err = io.CopyN(io.NewOffsetWriter(f, int64(page)*pageSize), data, pageSize); err != nil {
			break
		}
	}
	return errors.Join(err, f.Close())
}

// writeSmall writes count of the small test files. Each directory holds a hundred files.
func writeSmall(dir string, count int) error {
	data, content := noise(), make([]byte, smallFileSize)
	some := rand.Perm(smallFileCount)[:count]
	for i, n := range some {
		if count == smallFileCount {
			n = i // Writing the files in order is faster.
		}
		path := filepath.Join(dir, fmt.Sprint(n/100), fmt.Sprint(n))
		_, err := io.ReadFull(data, content)
		if err = errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, content, 0o644)); err != nil {
			return err
		}
	}
	return nil
}

// eachFile calls do with each regular file below dir.
func eachFile(dir string, do func(*os.File) error) error {
	return filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() {
			return err
		}
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		return errors.Join(do(f), f.Close())
	})
}

// cache reads files into the page cache, so that no benchmark variant pays for disk reads from which the next
// variant benefits.
func cache(dir string) error {
	buf := make([]byte, 256<<10)
	return eachFile(dir, func(f *os.File) error {
		_, err := io.CopyBuffer(struct{ io.Writer }{io.Discard}, struct{ io.Reader }{f}, buf)
		return err
	})
}

// uncache drops files from the page cache.
func uncache(dir string) error {
	return eachFile(dir, func(f *os.File) error {
		return errors.Join(f.Sync(), unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED))
	})
}

// empty deletes the contents of a directory. It deletes many files concurrently, because a file system that
// discards freed blocks waits for the disk after each deletion.
func empty(dir string) error {
	entries, err := os.ReadDir(dir)
	var group errgroup.Group
	group.SetLimit(32)
	for _, e := range entries {
		group.Go(func() error { return os.RemoveAll(filepath.Join(dir, e.Name())) })
	}
	return errors.Join(err, group.Wait())
}

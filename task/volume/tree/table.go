package tree

import (
	"bytes"
	"encoding/binary"
	"iter"
	"slices"
	"sort"
	"strings"
)

// pageSize is the size above which a page of a table is split.
const pageSize = 2 << 10

// table is a sorted map for millions of short keys. It packs them into pages, which need about two more bytes for each row,
// and have no pointers for the garbage collector to follow. The slices that it returns are valid until the next change.
type table struct {
	pages [][]byte // each has at least one row
}

func nextRow(page []byte) (key, value, rest []byte) {
	keySize, n := binary.Uvarint(page)
	valueSize, m := binary.Uvarint(page[n:])
	page = page[n+m:]
	return page[:keySize], page[keySize : keySize+valueSize], page[keySize+valueSize:]
}

// locate returns the place of a key's row. If there is no such row, start and end are both where it belongs.
func (t *table) locate(key string) (page, start, end int) {
	if len(t.pages) == 0 {
		return 0, 0, 0
	}
	page = sort.Search(len(t.pages)-1, func(i int) bool {
		first, _, _ := nextRow(t.pages[i+1])
		return string(first) > key
	})
	rows := t.pages[page]
	for start < len(rows) {
		found, _, rest := nextRow(rows[start:])
		if string(found) == key {
			return page, start, len(rows) - len(rest)
		}
		if string(found) > key {
			break
		}
		start = len(rows) - len(rest)
	}
	return page, start, start
}

func (t *table) get(key string) (value []byte, ok bool) {
	page, start, end := t.locate(key)
	if start == end {
		return nil, false
	}
	_, value, _ = nextRow(t.pages[page][start:])
	return value, true
}

func (t *table) set(key string, value []byte) {
	row := binary.AppendUvarint(make([]byte, 0, 256), uint64(len(key)))
	row = binary.AppendUvarint(row, uint64(len(value)))
	row = append(append(row, key...), value...)
	page, start, end := t.locate(key)
	if len(t.pages) == 0 {
		t.pages = [][]byte{nil}
	}
	rows := slices.Replace(t.pages[page], start, end, row...)
	t.pages[page] = rows
	if len(rows) <= pageSize {
		return
	}
	_, _, second := nextRow(rows)
	for rest := second; len(rest) > len(rows)/2; _, _, rest = nextRow(rest) {
		second = rest
	}
	if len(second) > 0 {
		t.pages[page] = bytes.Clone(rows[:len(rows)-len(second)])
		t.pages = slices.Insert(t.pages, page+1, bytes.Clone(second))
	}
}

func (t *table) remove(key string) {
	page, start, end := t.locate(key)
	if start == end {
		return
	}
	rows := slices.Delete(t.pages[page], start, end)
	switch {
	case len(rows) == 0:
		t.pages = slices.Delete(t.pages, page, page+1)
	case len(rows) < cap(rows)/4:
		t.pages[page] = bytes.Clone(rows)
	default:
		t.pages[page] = rows
	}
}

// from returns the rows whose keys are not less than first. The table must not change meanwhile.
func (t *table) from(first string) iter.Seq2[[]byte, []byte] {
	return func(yield func(key, value []byte) bool) {
		page, start, _ := t.locate(first)
		for _, rows := range t.pages[page:] {
			for rows = rows[start:]; len(rows) > 0; {
				var key, value []byte
				key, value, rows = nextRow(rows)
				if !yield(key, value) {
					return
				}
			}
			start = 0
		}
	}
}

// suffixes returns the rest of each key that begins with prefix.
func (t *table) suffixes(prefix string) (all []string) {
	for key := range t.from(prefix) {
		if len(key) < len(prefix) || string(key[:len(prefix)]) != prefix {
			break
		}
		all = append(all, string(key[len(prefix):]))
	}
	return all
}

// pathsBelow returns the contents of a directory other than Root, at all levels, from a table with the keys of pathKey.
func (t *table) pathsBelow(dir string) []string {
	paths := t.suffixes(pathKey(dir + "/"))
	for i, key := range paths {
		paths[i] = dir + "/" + keyPath(key)
	}
	return paths
}

// pathKey returns a key that gives a table the order of ComparePaths.
func pathKey(path string) string {
	if path == Root {
		return ""
	}
	return strings.ReplaceAll(path, "/", "\x00")
}

func keyPath(key string) string {
	if key == "" {
		return Root
	}
	return strings.ReplaceAll(key, "\x00", "/")
}

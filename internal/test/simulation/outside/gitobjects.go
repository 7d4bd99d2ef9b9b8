package outside

import (
	"bytes"
	"compress/zlib"
	"crypto/sha1"
	"encoding/binary"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"
)

// gitObjects is a set of git objects. It encodes them itself, because go-git's package for objects would add OpenPGP and
// three other modules to shoal's dependencies.
type gitObjects map[plumbing.Hash]gitObject

type gitObject struct {
	kind   plumbing.ObjectType
	data   []byte
	parts  []plumbing.Hash // The parts are the tree of a commit, or the entries of a tree.
	parent plumbing.Hash   // The parent is zero, except in a commit that has one.
}

func (objects gitObjects) add(o gitObject) plumbing.Hash {
	hash := plumbing.ComputeHash(o.kind, o.data)
	objects[hash] = o
	return hash
}

// addCommit adds a commit with its files. A zero parent makes it the first commit of a history.
func (objects gitObjects) addCommit(parent plumbing.Hash, files map[string]string) plumbing.Hash {
	tree := objects.addTree(files)
	data := fmt.Appendf(nil, "tree %s\n", tree)
	if !parent.IsZero() {
		data = fmt.Appendf(data, "parent %s\n", parent)
	}
	// A number that grows with each commit makes the hash unique. Unlike the clock, it is the same in a replay.
	number := len(objects)
	author := fmt.Sprintf("Ada <ada@example.com> %d +0000", 1_700_000_000+number)
	data = fmt.Appendf(data, "author %s\ncommitter %[1]s\n\nChange %d\n", author, number)
	return objects.add(gitObject{kind: plumbing.CommitObject, data: data, parts: []plumbing.Hash{tree}, parent: parent})
}

// addTree adds files and their folders, and returns the hash of the top folder.
func (objects gitObjects) addTree(files map[string]string) plumbing.Hash {
	// Git sorts a folder as if its name ended with a slash, so the keys of these maps have that slash.
	entries := map[string]plumbing.Hash{}
	folders := map[string]map[string]string{}
	for path, content := range files {
		name, rest, isInFolder := strings.Cut(path, "/")
		if !isInFolder {
			entries[name] = objects.add(gitObject{kind: plumbing.BlobObject, data: []byte(content)})
			continue
		}
		if folders[name+"/"] == nil {
			folders[name+"/"] = map[string]string{}
		}
		folders[name+"/"][rest] = content
	}
	for key, inside := range folders {
		entries[key] = objects.addTree(inside)
	}
	tree := gitObject{kind: plumbing.TreeObject}
	for _, key := range slices.Sorted(maps.Keys(entries)) {
		name, isFolder := strings.CutSuffix(key, "/")
		mode := "100644"
		if isFolder {
			mode = "40000"
		}
		hash := entries[key]
		tree.data = fmt.Appendf(tree.data, "%s %s\x00%s", mode, name, hash[:])
		tree.parts = append(tree.parts, hash)
	}
	return objects.add(tree)
}

// collect copies an object and everything that it refers to into another set.
func (objects gitObjects) collect(into gitObjects, hash plumbing.Hash, withHistory bool) {
	o := objects[hash]
	into[hash] = o
	for _, part := range o.parts {
		objects.collect(into, part, withHistory)
	}
	if withHistory && !o.parent.IsZero() {
		objects.collect(into, o.parent, withHistory)
	}
}

// writePack writes the objects in git's pack format, version 2, without deltas.
func (objects gitObjects) writePack(out io.Writer) error {
	pack := bytes.NewBuffer(binary.BigEndian.AppendUint32([]byte("PACK\x00\x00\x00\x02"), uint32(len(objects))))
	compressor, err := zlib.NewWriterLevel(pack, zlib.NoCompression)
	if err != nil {
		return err
	}
	for _, o := range objects {
		// The first byte has the type and four bits of the size. Its highest bit says that more of the size follows.
		header := []byte{byte(o.kind)<<4 | byte(len(o.data)&0x0f)}
		if rest := uint64(len(o.data) >> 4); rest > 0 {
			header[0] |= 0x80
			header = binary.AppendUvarint(header, rest)
		}
		pack.Write(header)
		compressor.Reset(pack)
		// Writing to memory cannot fail.
		_, _ = compressor.Write(o.data)
		_ = compressor.Close()
	}
	checksum := sha1.Sum(pack.Bytes())
	_, err = out.Write(append(pack.Bytes(), checksum[:]...))
	return err
}

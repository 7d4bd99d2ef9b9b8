package git

import (
	"errors"
	"fmt"
	"io"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/format/packfile"
)

// go-git is used here only to split a packfile into its entries. Its own storage is avoided because it reads
// each object into memory to index a packfile.

// maxPackObjects limits the number of objects in a packfile, and thus the memory for the object list. It is
// far above maxFiles, because a server that does not support shallow fetches also sends the history.
const maxPackObjects = 2_000_000

// unpacker reads a git packfile into a store. A delta refers to its base object either by position in the
// packfile or by hash, and may arrive before that base.
type unpacker struct {
	store    *store
	ready    []packed // complete objects whose dependent deltas have not been applied yet
	byOffset map[int64][]packed
	byHash   map[plumbing.Hash][]packed
}

// packed is an entry of a git packfile.
type packed struct {
	object
	position int64
	hash     plumbing.Hash // the object's hash; zero for a delta
}

// unpack adds all objects of a git packfile to the store.
func (s *store) unpack(pack io.Reader) error {
	scanner := packfile.NewScanner(pack)
	_, count, err := scanner.Header()
	if err != nil {
		return err
	}
	if count > maxPackObjects {
		return errTooLarge
	}
	u := unpacker{store: s, byOffset: map[int64][]packed{}, byHash: map[plumbing.Hash][]packed{}}
	for range count {
		if err := u.readEntry(scanner); err != nil {
			return err
		}
	}
	if _, err := scanner.Checksum(); err != nil {
		return err
	}
	return u.applyDeltas()
}

func (u *unpacker) readEntry(scanner *packfile.Scanner) error {
	header, err := scanner.NextObjectHeader()
	if err != nil {
		return err
	}
	p := packed{position: header.Offset}
	p.object, p.hash, err = u.store.add(header.Type, header.Length, func(w io.Writer) error {
		n, _, err := scanner.NextObject(w)
		if err == nil && n != header.Length {
			return fmt.Errorf("the git server sent an object with %d bytes instead of %d", n, header.Length)
		}
		return err
	})
	if err != nil {
		return err
	}
	switch header.Type {
	case plumbing.OFSDeltaObject:
		u.byOffset[header.OffsetReference] = append(u.byOffset[header.OffsetReference], p)
	case plumbing.REFDeltaObject:
		u.byHash[header.Reference] = append(u.byHash[header.Reference], p)
	default:
		u.ready = append(u.ready, p)
	}
	return nil
}

// applyDeltas applies each delta of the packfile once. The result of a delta may be the base of further deltas.
func (u *unpacker) applyDeltas() error {
	for len(u.ready) > 0 {
		base := u.ready[0]
		u.ready = u.ready[1:]
		deltas := append(u.byOffset[base.position], u.byHash[base.hash]...)
		delete(u.byOffset, base.position)
		delete(u.byHash, base.hash)
		for _, delta := range deltas {
			result, hash, err := u.store.addPatched(base.object, delta.object)
			if err != nil {
				return err
			}
			u.ready = append(u.ready, packed{object: result, position: delta.position, hash: hash})
		}
	}
	if len(u.byOffset)+len(u.byHash) > 0 {
		return errors.New("the git server sent a delta without its base object")
	}
	return nil
}

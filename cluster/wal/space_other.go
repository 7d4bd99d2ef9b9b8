//go:build !linux

package wal

import "os"

func allocate(*os.File, int64, int64) (reserved bool, err error) { return false, nil }

func overwritesInPlace(*os.File) bool { return false }

func (f *file) forgetCached() error { return f.sync() }

func (f *file) sync() error { return f.Sync() }

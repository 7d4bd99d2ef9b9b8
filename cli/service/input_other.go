//go:build !linux

package service

import "os"

// bytesInPipe returns how many bytes can be read from a pipe at once, or 0 if that is unknown. macOS reports the number
// as the pipe's size.
func bytesInPipe(_ *os.File, info os.FileInfo) int64 { return info.Size() }

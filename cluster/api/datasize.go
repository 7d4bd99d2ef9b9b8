package api

// DataSize is the size of a volume's data at some time.
type DataSize struct{ Files, Bytes int64 }

// IsFarSmallerThan reports whether a volume has shrunk so much since an earlier measurement that data may
// have been lost. Small volumes change by large factors in ordinary use, so they must shrink by more to
// count.
func (s DataSize) IsFarSmallerThan(earlier DataSize) bool {
	switch {
	case earlier.Bytes > 0 && s.Bytes == 0:
		return true
	case earlier.Bytes >= 256<<10 && s.Bytes < earlier.Bytes/10:
		return true
	case earlier.Bytes >= 100<<20 && s.Bytes < earlier.Bytes/3:
		return true
	}
	return earlier.Files >= 50 && s.Files < earlier.Files/4
}

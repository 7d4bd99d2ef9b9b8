package router

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"regexp"
	"strconv"
	"time"
)

// accessFile reads one file of an access log up to the size in info.
type accessFile struct {
	service string
	file    *os.File
	info    fs.FileInfo
	offset  int64         // where the next line starts
	in      *bufio.Reader // nil while the file has no unread data
}

func openAccessFile(service, path string) (*accessFile, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	info, err := file.Stat()
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return &accessFile{service: service, file: file, info: info}, nil
}

// next returns the next line that passes a filter.
func (f *accessFile) next(ctx context.Context, filter *accessFilter) (accessLine, bool) {
	if left := f.info.Size() - f.offset; f.in == nil && left > 0 {
		f.in = bufio.NewReaderSize(io.NewSectionReader(f.file, f.offset, left), int(min(left, 32<<10)))
	}
	for f.in != nil && ctx.Err() == nil {
		text, err := f.in.ReadSlice('\n')
		if errors.Is(err, bufio.ErrBufferFull) {
			start := bytes.Clone(text)
			text, err = f.in.ReadBytes('\n')
			text = append(start, text...)
		}
		if err != nil {
			f.in = nil // The rest of the line has not been written yet.
			break
		}
		f.offset += int64(len(text))
		if line, ok := filter.apply(f.service, text); ok {
			line.text = bytes.Clone(text)
			return line, true
		}
	}
	return accessLine{}, false
}

// accessLine is a log entry in JSON, with the fields that are needed to sort it.
type accessLine struct {
	service string
	text    []byte
	ended   time.Time
	took    time.Duration
}

// decode returns false for a line that is not a valid entry, such as a line truncated by a crash.
func (l accessLine) decode() (e Entry, ok bool) {
	e.Service = l.service
	err := json.Unmarshal(l.text, &e)
	return e, err == nil
}

// accessFilter applies the filters of a query. It decodes a whole line only if it must, because that takes most of the time.
type accessFilter struct {
	AccessQuery
	grep    *regexp.Regexp
	isWhole map[string]bool // the services whose requests are all selected
	idField []byte
}

func newAccessFilter(q AccessQuery) (f *accessFilter, err error) {
	f = &accessFilter{AccessQuery: q, isWhole: map[string]bool{}}
	for _, service := range q.Services {
		f.isWhole[service] = true
	}
	if q.ID != "" {
		f.idField = appendString([]byte(`,"id":`), q.ID)
	}
	if q.Grep != "" {
		f.grep, err = regexp.Compile(q.Grep)
	}
	return f, err
}

func (f *accessFilter) apply(service string, text []byte) (line accessLine, ok bool) {
	if !bytes.Contains(text, f.idField) {
		return line, false
	}
	start, timeErr := time.Parse(time.RFC3339Nano, string(bytes.Trim(rawField(text, `{"time":`), `"`)))
	status, statusErr := strconv.Atoi(string(rawField(text, `,"status":`)))
	seconds, secondsErr := strconv.ParseFloat(string(rawField(text, `,"seconds":`)), 64)
	if timeErr != nil || statusErr != nil || secondsErr != nil {
		return line, false
	}
	took := time.Duration(seconds * float64(time.Second))
	line = accessLine{service: service, text: text, ended: start.Add(took), took: took}
	isInRange := !line.ended.Before(f.Since) && (f.Until.IsZero() || !line.ended.After(f.Until))
	if !isInRange || !f.SelectsOutcome(status, took) {
		return line, false
	}
	if f.isWhole[service] && f.Path == "" && f.grep == nil {
		return line, true
	}
	e, ok := line.decode()
	isSelected := ok && (f.isWhole[service] || f.Tasks[e.Task] == service) && f.SelectsPath(e.Path)
	return line, isSelected && (f.grep == nil || f.grep.MatchString(e.request().String()))
}

// rawField returns the JSON from the name of a field to the next comma. A client's text cannot imitate the name, because its
// quotes are escaped.
func rawField(text []byte, name string) []byte {
	_, rest, _ := bytes.Cut(text, []byte(name))
	value, _, _ := bytes.Cut(rest, []byte(","))
	return value
}

package daemon

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"time"

	timetypes "github.com/docker/docker/api/types/time"
	"github.com/docker/docker/pkg/stdcopy"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
	"github.com/shoal-cluster/shoal/lb/router"
	"github.com/shoal-cluster/shoal/task/remote"
)

// endedFormat is the format of the time at which a request finished. It has a fixed width, so that timestamps
// sort correctly as strings.
const endedFormat = "2006-01-02T15:04:05.000000000Z07:00"

// accessLog returns a function that reads a service's HTTP access log from the reverse proxy's directory. The
// proxy logs each request when it finishes, so the entries are ordered by completion time.
func accessLog(dir, node string) remote.AccessLog {
	return func(ctx context.Context, o api.AccessOptions, w io.Writer) error {
		line, err := accessLine(o.Format, node)
		if err != nil {
			return err
		}
		since, tail, err := accessRange(o)
		if err != nil {
			return err
		}
		q := router.AccessQuery{RequestQuery: api.RequestQuery{Services: []string{o.Service}}, Since: since, Tail: tail, Follow: o.Follow}
		if o.Query != nil {
			q.RequestQuery, line = *o.Query, withService
		}
		if _, err := w.Write(nil); err != nil { // start the response now, because the first logged request may take long to arrive
			return err
		}
		buf := bufio.NewWriterSize(w, 64<<10)
		out := stdcopy.NewStdWriter(buf, stdcopy.Stdout)
		for e, err := range router.ReadAccess(ctx, dir, q) {
			if err != nil {
				return errors.Join(fmt.Errorf("read the access log: %w", err), buf.Flush())
			}
			_, err := io.WriteString(out, e.Ended().UTC().Format(endedFormat)+" "+line(&e)+"\n")
			if err == nil && o.Follow {
				err = buf.Flush()
			}
			if err != nil {
				return err
			}
		}
		return errors.Join(buf.Flush(), ctx.Err())
	}
}

// accessLine returns a function that formats an access log entry in the given format. The JSON format also
// includes the node's name.
func accessLine(format, node string) (func(*router.Entry) string, error) {
	switch format {
	case api.AccessCommon:
		return (*router.Entry).Common, nil
	case api.AccessCombined:
		return (*router.Entry).Combined, nil
	case api.AccessJSON:
		name, err := json.Marshal(node)
		return func(e *router.Entry) string {
			text := e.JSON()
			return text[:len(text)-1] + `,"node":` + string(name) + "}"
		}, err
	}
	return nil, fmt.Errorf("this node does not support the access log format %q; upgrade it", format)
}

// withService formats an entry as JSON that also has the ID of its service.
func withService(e *router.Entry) string {
	text := e.JSON()
	return text[:len(text)-1] + `,"service":` + strconv.Quote(e.Service) + "}"
}

func accessRange(o api.AccessOptions) (since time.Time, tail int, err error) {
	if o.Since != "" {
		text, err := parse.Timestamp(o.Since, time.Now())
		if err != nil {
			return since, 0, fmt.Errorf("invalid value for since: %w", err)
		}
		seconds, nanos, err := timetypes.ParseTimestamps(text, 0)
		if err != nil {
			return since, 0, fmt.Errorf("invalid value for since: %w", err)
		}
		since = time.Unix(seconds, nanos)
	}
	if o.Tail == "all" {
		return since, -1, nil
	}
	if tail, err = strconv.Atoi(o.Tail); err != nil {
		return since, 0, fmt.Errorf("invalid value for tail: %w", err)
	}
	return since, tail, nil
}

package console

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
)

const (
	// storedSearchTime bounds a search in the nodes' log stores.
	storedSearchTime = 30 * time.Second
	maxGapNotes      = 5
)

// searchesStore reports whether the query looks into the past. One request then searches all that the nodes have
// stored, however many tasks there are.
func (q logQuery) searchesStore() bool {
	return !q.Requests && (q.Filtered() || !q.From.IsZero() || !q.Live())
}

// storedParams returns the request for the last lines that can match the query.
func (q logQuery) storedParams(lines int) endpoint.LogsParams {
	params := endpoint.LogsParams{Tail: strconv.Itoa(lines), Grep: q.nodeFilter()}
	if q.search != nil && params.Grep == "" {
		params.Grep = q.search.String()
	}
	if name := cmp.Or(q.Removed, q.Task, q.Service, q.Stack); name != "" {
		params.Names = []string{name}
	}
	if !q.From.IsZero() {
		params.Since = q.From.Format(time.RFC3339Nano)
	}
	if !q.Until.IsZero() {
		params.Until = q.Until.Format(time.RFC3339Nano)
	}
	return params
}

// storedCommand returns the CLI command for the same search. The CLI does not filter by level or stream.
func (q logQuery) storedCommand() string {
	params := q.storedParams(maxLogLines)
	flags := url.Values{"since": {params.Since}, "until": {params.Until}}
	if q.Last != between {
		flags.Set("since", q.Last)
	}
	if q.search != nil {
		flags.Set("grep", q.search.String())
	}
	command := "shoal logs" + flagsOf(flags, "since", "until", "grep")
	for _, name := range params.Names {
		command += " " + shellWord(name)
	}
	return command
}

// readStored fills the page from the nodes' log stores.
func (p *logPage) readStored(v *visit) error {
	ctx, cancel := context.WithTimeout(v.Context(), storedSearchTime)
	defer cancel()
	limit := 2 * maxLogLines // The API counts a long line several times.
	if p.Filtered() {
		limit = searchDeep * maxLogLines // The nodes do not filter by level or stream.
	}
	response, err := v.cluster.Logs(ctx, p.storedParams(limit))
	if err != nil {
		return err
	}
	defer response.Body.Close()
	found, err := p.scanStored(response.Body)
	if err = cmp.Or(ctx.Err(), err); err != nil {
		return err
	}
	p.Notes = append(p.Notes, found.gaps...)
	for _, e := range found.list {
		p.Lines = append(p.Lines, p.show(e, found.taskNames[e.task]))
	}
	if found.dropped > 0 {
		found.oldest = found.list[0].at
	}
	if found.dropped > 0 || found.scanned >= limit {
		query := v.URL.Query()
		query.Set("before", found.oldest.Format(time.RFC3339Nano))
		p.Older = "logs?" + query.Encode()
	}
	return nil
}

// storedLines are the matching lines in a response of the log stores.
type storedLines struct {
	lastLines
	taskNames map[string]string
	gaps      []string
	scanned   int       // scanned also counts the lines that do not match.
	oldest    time.Time // oldest is the time of the first scanned line.
}

func (q logQuery) scanStored(body io.Reader) (storedLines, error) {
	found := storedLines{lastLines: lastLines{most: maxLogLines}, taskNames: map[string]string{}}
	for in := json.NewDecoder(body); ; {
		var l api.LogEntry
		switch err := in.Decode(&l); {
		case errors.Is(err, io.EOF):
			found.cut()
			return found, nil
		case err != nil:
			return found, fmt.Errorf("read the stored logs: %w", err)
		case l.Stream == api.LogError:
			return found, errors.New(l.Text)
		case l.Stream == api.LogGap:
			if len(found.gaps) < maxGapNotes && !slices.Contains(found.gaps, l.Text) {
				found.gaps = append(found.gaps, l.Text)
			}
		default:
			found.scanned++
			found.oldest = cmp.Or(found.oldest, l.Time)
			found.taskNames[l.TaskID] = l.Task
			e := logEntry{at: l.Time, task: l.TaskID, err: l.Stream == api.LogStderr, text: l.Text}
			if l.Request != nil {
				e.level = levelOfStatus(l.Request.Status)
			}
			if q.match(&e) {
				found.add(e)
			}
		}
	}
}

package acme

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"math/rand/v2"
	"time"
)

// attempts records the certificate orders for one name since its last certificate was issued.
type attempts struct {
	Failures int       `json:",omitempty"`
	Tried    time.Time // time of the last attempt
	Next     time.Time // earliest time of the next attempt
	Allowed  time.Time `json:",omitzero"` // earliest retry that the CA allows, even if a user requests one sooner
	Problem  string    `json:",omitempty"`
	// Request is the value that the retry marker (Wanted.Request) had at the last certificate order. The
	// marker changes whenever a user asks to retry a failed order.
	Request string `json:",omitempty"`
	// Provider is the version of the name's DNS provider at the last attempt, or "" if it had none.
	Provider string `json:",omitempty"`
	// Checks counts the attempts in a row that ended before an order, because the DNS was not ready.
	Checks int `json:",omitempty"`
	// Waiting says where the record of the order in progress has not propagated yet.
	Waiting string `json:",omitempty"`
}

// record is the history of certificate orders at one CA. The cluster stores it so that a new leader continues
// the same backoff, because the CA counts failures regardless of which manager leads.
type record struct {
	Settings string // identifies the settings that the attempts were made with
	Names    map[string]attempts
	General  attempts // failures that affect all names
}

// fail records a failed certificate order and schedules the next attempt. atLeast is the minimum delay that
// the CA requested.
func (a *attempts) fail(now time.Time, pauses []time.Duration, atLeast time.Duration, problem string) {
	pause := pauses[min(a.Failures, len(pauses)-1)]
	pause += time.Duration(rand.Int64N(int64(pause)/10 + 1))
	a.Failures++
	a.Tried, a.Next, a.Problem = now, now.Add(max(pause, atLeast)), problem
	a.Allowed = now.Add(atLeast)
}

// next returns when the certificate for a name may be ordered again. A forced update of the service shortens
// a long backoff, because the user has probably fixed the cause.
func (a *attempts) next(request string, now time.Time) time.Time {
	if a.Tried.After(now) {
		return now // the last attempt is in the future, so the clock was wrong
	}
	if soon := later(a.Tried.Add(requestPause), a.Allowed); a.Request != request && soon.Before(a.Next) {
		return soon
	}
	return a.Next
}

// forget removes the obsolete order attempts from the record.
func (r *record) forget(wanted map[string]Wanted, now time.Time) {
	for name, a := range r.Names {
		_, ok := wanted[name]
		awaitsDNS := ok && a.Checks > 0
		if a.Failures == 0 && now.After(a.Next) && !awaitsDNS || !ok && now.Sub(a.Tried) > rememberFor {
			delete(r.Names, name)
		}
	}
}

// id returns a short hash that identifies the settings.
func (s Settings) id() string {
	text, _ := json.Marshal(s) // cannot fail, because Settings has only strings
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:8])
}

func recordKey(s Settings) string { return "orders/" + s.key() + ".json" }

// readRecord loads the history of certificate orders at the CA. If the settings have changed, all names may
// be ordered immediately, because the old settings may have caused the failures. The failure counts are kept.
func (m *Manager) readRecord(s Settings) record {
	r := record{}
	// the storage reads from memory and does not block
	if data, err := m.storage.Load(context.Background(), recordKey(s)); err == nil {
		_ = json.Unmarshal(data, &r) // an unreadable record is treated as empty
	}
	if r.Names == nil {
		r.Names = map[string]attempts{}
	}
	if r.Settings != s.id() {
		r.Settings, r.General = s.id(), attempts{}
		for name, a := range r.Names {
			a.Next, a.Problem = time.Time{}, ""
			r.Names[name] = a
		}
	}
	return r
}

// saveRecord stores the history of certificate orders.
func (m *Manager) saveRecord(ctx context.Context) error {
	m.saving.Lock()
	defer m.saving.Unlock()
	wanted := m.orderable(m.settings)
	m.mu.Lock()
	m.record.forget(wanted, m.now())
	data, err := json.Marshal(m.record)
	key := recordKey(m.settings)
	m.mu.Unlock()
	if err != nil {
		return err
	}
	return m.storage.Store(ctx, key, data)
}

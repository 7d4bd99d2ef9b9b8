package alert

import (
	"cmp"
	"context"
	"fmt"
	"net/mail"
	"net/url"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// This file implements the cluster API operations for alert receivers.

const (
	maxReceivers = 20
	// maxText is the maximum length of each text field of an alert receiver, in bytes. maxRecipients is the
	// maximum number of recipients of one receiver.
	maxText, maxRecipients = 4096, 20
)

// Add stores a new alert receiver after the receiver has accepted a test message. The receiver's name
// defaults to its type.
func Add(ctx context.Context, c *control.Control, r api.ReceiverRequest) (api.ReceiverSummary, error) {
	spec := r.ReceiverSpec
	spec.Name = cmp.Or(spec.Name, string(spec.Type))
	if err := cmp.Or(validate(&spec), validateLimits(&spec), mayAdd(c.View(), spec)); err != nil {
		return api.ReceiverSummary{}, err
	}
	if !r.NoTest {
		if err := test(ctx, c, spec); err != nil {
			return api.ReceiverSummary{}, fmt.Errorf("%w; the receiver was not added: use --no-test to add it anyway", err)
		}
	}
	added := &api.Receiver{Meta: api.Meta{ID: api.NewID()}, ReceiverSpec: spec}
	return summary(added), c.Update(ctx, func(tx *store.Tx) error {
		if err := mayAdd(&tx.View, spec); err != nil {
			return err
		}
		return tx.Put(api.Clone(added))
	})
}

func mayAdd(v *store.View, r api.ReceiverSpec) error {
	if _, taken := v.Receivers.One(store.ByName, r.Name); taken {
		return errdefs.ErrAlreadyExists.WithMessage(fmt.Sprintf("receiver %s already exists: choose another --name, or remove "+
			"the existing receiver first", r.Name))
	}
	if v.Receivers.Len() >= maxReceivers {
		return control.Invalid("a swarm can have at most %d alert receivers: remove a receiver first", maxReceivers)
	}
	return checkLimitsAreKept(v, r.ReceiverLimits)
}

// validate checks an alert receiver and fills in its defaults. The errors never quote the receiver's URL.
func validate(r *api.ReceiverSpec) error {
	types := []api.ReceiverType{
		api.ReceiverSlack, api.ReceiverDiscord, api.ReceiverTeams, api.ReceiverMatrix, api.ReceiverNtfy,
		api.ReceiverEmail, api.ReceiverWebhook, api.ReceiverHeartbeat,
	}
	schemes := []string{"https", "http"}
	if r.Type == api.ReceiverEmail {
		schemes = []string{"smtp", "smtps"}
	}
	to, err := url.Parse(r.URL.Reveal())
	texts := append([]string{r.URL.Reveal(), r.Secret.Reveal(), r.From, r.Title}, r.To...)
	switch {
	case !slices.Contains(types, r.Type):
		return control.Invalid("invalid receiver type %q: must be %s", r.Type, api.OrList(types...))
	case len(r.Name) > control.MaxNameLen:
		return control.LongName(r.Name)
	case !control.ServiceName.MatchString(r.Name):
		return control.BadName(r.Name)
	case len(r.To) > maxRecipients || slices.ContainsFunc(texts, func(s string) bool { return len(s) > maxText }):
		return control.Invalid("an alert receiver can have at most %d recipients, and each of its fields can be at most %d bytes long", maxRecipients, maxText)
	case len(r.Title) > control.MaxNameLen:
		return control.Invalid("--title: must be %d characters or fewer", control.MaxNameLen)
	case err != nil || !slices.Contains(schemes, to.Scheme) || to.Hostname() == "":
		return control.Invalid("the URL of a receiver of type %s must be %s://HOST... or %s://HOST...", r.Type, schemes[0], schemes[1])
	case strings.ContainsAny(r.Secret.Reveal(), "\r\n"):
		return control.Invalid("the receiver's secret has several lines: check that you gave the right file")
	case r.Every != 0 && r.Type != api.ReceiverHeartbeat:
		return control.Invalid("--every %s: only a receiver of type heartbeat has an interval", r.Every)
	case r.Type == api.ReceiverEmail:
		return validateMail(r, to)
	case r.From != "" || len(r.To) > 0 && r.Type != api.ReceiverMatrix:
		return control.Invalid("--from is only for email, and --to is only for email and Matrix: "+
			"for a receiver of type %s, the URL determines where messages go", r.Type)
	case r.Type == api.ReceiverSlack && !r.Secret.IsZero():
		return control.Invalid("a Slack webhook takes no secret, because its URL contains the token")
	case (r.Type == api.ReceiverDiscord || r.Type == api.ReceiverTeams) && !r.Secret.IsZero():
		return control.Invalid("--secret-file: a receiver of type %s takes no secret, because its URL contains the token", r.Type)
	case r.Type == api.ReceiverHeartbeat:
		return validateHeartbeat(r)
	case r.Type == api.ReceiverNtfy && strings.Trim(to.Path, "/") == "":
		return control.Invalid("the ntfy URL must include the topic, as in https://ntfy.sh/TOPIC")
	case r.Type != api.ReceiverMatrix:
	case len(r.To) != 1 || !strings.HasPrefix(r.To[0], "!"):
		return control.Invalid("--to: Matrix needs the ID of one room, such as '!abc:example.org', which is shown in the room's " +
			"settings; a room alias that starts with # is not an ID")
	case r.Secret.IsZero():
		return control.Invalid("Matrix needs the access token of a user who is in the room: provide the token with --secret-file")
	}
	return nil
}

func validateHeartbeat(r *api.ReceiverSpec) error {
	r.Every = cmp.Or(r.Every, defaultHeartbeat)
	switch {
	case r.Every < minHeartbeat || r.Every > maxHeartbeat:
		return control.Invalid("--every %s: must be between 15s and 24h", r.Every)
	case r.Title != "":
		return control.Invalid("--title %q: a heartbeat receiver sends no text; set the name of the check in the monitoring service instead", r.Title)
	}
	return nil
}

func validateMail(r *api.ReceiverSpec, to *url.URL) error {
	if password, given := to.User.Password(); given {
		r.Secret = cmp.Or(r.Secret, secret.New(password))
		to.User = url.User(to.User.Username())
		r.URL = secret.New(to.String())
	}
	user := to.User.Username()
	if strings.Contains(user, "@") {
		r.From = cmp.Or(r.From, user)
	}
	switch {
	case len(r.To) == 0:
		return control.Invalid("an email receiver needs --to, the recipient's email address")
	case r.From == "":
		return control.Invalid("an email receiver needs --from, the sender's email address")
	case (user == "") != r.Secret.IsZero():
		return control.Invalid("logging in to the mail server requires both a user, as in smtp://USER@HOST, and the password in --secret-file")
	}
	for _, text := range append([]string{r.From}, r.To...) {
		if _, err := mail.ParseAddress(text); err != nil {
			return control.Invalid("%q is not a valid email address: use an address such as ops@example.com, and repeat --to for each recipient", text)
		}
	}
	return nil
}

func test(ctx context.Context, c *control.Control, r api.ReceiverSpec) error {
	if err := send(ctx, r, api.AlertMessage{ID: api.NewID(), At: c.Now().UTC(), Test: true}); err != nil {
		return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("receiver %s did not accept a test message from the leader: %s", r.Name, withAnswer(err, r)))
	}
	return nil
}

func find(v *store.View, name string) (*api.Receiver, error) {
	if r, ok := v.Receivers.One(store.ByName, name); ok {
		return r, nil
	}
	return nil, control.NotFound(api.KindReceiver, name)
}

// Test sends a test message to an alert receiver.
func Test(ctx context.Context, c *control.Control, name string) error {
	r, err := find(c.View(), name)
	if err != nil {
		return err
	}
	if err := test(ctx, c, r.ReceiverSpec); err != nil {
		return err
	}
	return forgetRefusals(ctx, c, r.ID)
}

// forgetRefusals clears the warning about rejected email recipients after they have accepted a test message.
// Otherwise the warning would remain until the next alert. This change is not made by a user, so it is not
// recorded in the audit log.
func forgetRefusals(ctx context.Context, c *control.Control, id string) error {
	return c.Store.Update(ctx, func(tx *store.Tx) error {
		r, ok := tx.Receivers.Get(id)
		if !ok || len(r.Refused) == 0 {
			return nil
		}
		next := api.Clone(r)
		next.Refused = nil
		return tx.Put(next)
	})
}

// Remove removes an alert receiver together with its queued messages.
func Remove(ctx context.Context, c *control.Control, name string) error {
	return c.Update(ctx, func(tx *store.Tx) error {
		r, err := find(&tx.View, name)
		if err != nil {
			return err
		}
		return tx.Delete(api.KindReceiver, r.ID)
	})
}

// List returns all alert receivers.
func List(c *control.Control) []api.ReceiverSummary { return In(c.View()) }

// In returns the alert receivers in a view of the store, sorted by name.
func In(v *store.View) []api.ReceiverSummary {
	all := []api.ReceiverSummary{}
	for r := range v.Receivers.All() {
		all = append(all, summary(r))
	}
	slices.SortFunc(all, func(a, b api.ReceiverSummary) int { return strings.Compare(a.Name, b.Name) })
	return all
}

func summary(r *api.Receiver) api.ReceiverSummary {
	s := api.ReceiverSummary{Name: r.Name, Type: r.Type, To: r.To, Open: len(r.Open), Waiting: len(r.Queue), SentAt: r.SentAt, Problem: r.Problem}
	s.Every, s.ReceiverLimits = r.Every, r.ReceiverLimits
	if s.Problem == "" && len(r.Refused) > 0 {
		s.Problem = describeRefused(r.Refused)
		s.Partial = len(r.Refused) < len(recipientsOf(r.ReceiverSpec))
	}
	if to, err := url.Parse(r.URL.Reveal()); err == nil {
		s.Host = to.Host
	}
	return s
}

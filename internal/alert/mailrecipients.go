package alert

import (
	"errors"
	"fmt"
	"maps"
	"net/mail"
	"net/smtp"
	"net/textproto"
	"slices"
	"strings"

	"shoal/internal/visible"
)

// replyClosing is the SMTP reply with which a server ends the connection, whatever the command was.
const replyClosing = 421

// refusedRecipients has the server's reply for each email address that it refused. All other
// recipients have got the message.
type refusedRecipients map[string]*textproto.Error

func (r refusedRecipients) Error() string {
	replies := map[string]string{}
	for to, reply := range r {
		replies[to] = replyText(reply)
	}
	return describeRefused(replies)
}

func describeRefused(replies map[string]string) string {
	var all []string
	for _, to := range slices.Sorted(maps.Keys(replies)) {
		all = append(all, fmt.Sprintf("recipient %s is refused: %s", to, replies[to]))
	}
	return strings.Join(all, "; ")
}

// replyText returns a server's reply as one line that is short enough to be stored.
func replyText(reply *textproto.Error) string {
	text := strings.Join(strings.Fields(reply.Msg), " ")
	return fmt.Sprintf("%d %s", reply.Code, visible.Text(shorten(text, maxReason)))
}

func isPermanentReply(reply *textproto.Error) bool { return reply.Code >= 500 }

// mailboxes returns email addresses without their display names, and each address only once.
func mailboxes(to []string) []string {
	var all []string
	for _, text := range to {
		address, err := mail.ParseAddress(text)
		if err == nil && !slices.Contains(all, address.Address) { // validateMail has refused invalid ones
			all = append(all, address.Address)
		}
	}
	return all
}

// nameRecipients gives the server each recipient, and returns those that it refuses.
func nameRecipients(c *smtp.Client, recipients []string) (refusedRecipients, error) {
	refused := refusedRecipients{}
	for _, to := range recipients {
		err := c.Rcpt(to)
		if reply, ok := errors.AsType[*textproto.Error](err); ok && reply.Code != replyClosing {
			refused[to] = reply
		} else if err != nil {
			return nil, fmt.Errorf("to %s: %w", to, err)
		}
	}
	return refused, nil
}

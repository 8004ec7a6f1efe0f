package raftnet

import (
	"io"
	"strings"
	"time"
)

// reportPadding makes a Report larger than a jumbo frame, so that its arrival proves that the link carries entries.
var reportPadding = strings.Repeat(".", 9000)

// WatchMessage is a message on a watch connection. At most one field is set. The zero value is a ping, which has no
// response.
type WatchMessage struct {
	// Sent by the master that accepted the connection:

	// Update replaces the Hello of the handshake, for example after the sender has joined a cluster.
	Update *Hello `json:"update,omitempty"`
	// Settings are the values, by name, that should be equal on all masters. They are sent once, if the two masters
	// differ in Hello.SettingsHash.
	Settings map[string]string `json:"settings,omitempty"`
	// Report takes the place of the ping. It is also sent when it changes, and in response to a ReportQuery.
	Report *Report `json:"report,omitempty"`
	// Goodbye announces an orderly shutdown, which must not be mistaken for a crash.
	Goodbye bool `json:"goodbye,omitempty"`
	// NotMember tells a master that it has the sender's cluster ID, but was removed or replaced.
	NotMember bool `json:"not_member,omitempty"`
	// LeaderReport is the response to a LeaderQuery.
	LeaderReport *LeaderReport `json:"leader_report,omitempty"`
	// TransferReport is the response to a TransferQuery.
	TransferReport *TransferReport `json:"transfer_report,omitempty"`
	// ProbeReport is the response to a ProbeQuery.
	ProbeReport *ProbeReport `json:"probe_report,omitempty"`
	// MajorityDigest is sent by a leader to a follower whose state differs from the majority's.
	MajorityDigest *Digest `json:"majority_digest,omitempty"`

	// Sent by the master that dialed:

	// ReportQuery asks for a Report.
	ReportQuery bool `json:"report_query,omitempty"`
	// LeaderQuery asks whether the receiver has also lost the leader.
	LeaderQuery *LeaderQuery `json:"leader_query,omitempty"`
	// TransferQuery asks to which node the receiver is transferring leadership. Its value numbers the query.
	TransferQuery uint64 `json:"transfer_query,omitempty"`
	// ProbeQuery is sent by a leader that has lost a worker or a driver.
	ProbeQuery *ProbeQuery `json:"probe_query,omitempty"`
	// Campaign is the term for which the sender is about to request votes. Saving its own vote takes a few disk syncs,
	// during which no other voter should start an election.
	Campaign uint64 `json:"campaign,omitempty"`
	// OfferQuery is a number, not 0, with which a stalled leader asks whether the receiver could replace it. A follower
	// that could returns the number as Offer, on the connection that it dialed itself.
	OfferQuery uint64 `json:"offer_query,omitempty"`
	Offer      uint64 `json:"offer,omitempty"`
	// Resigned is the term in which the sender has given up leadership. The receiver should campaign at once.
	Resigned uint64 `json:"resigned,omitempty"`
	// Digest reports a follower's state to the leader.
	Digest *Digest `json:"digest,omitempty"`
}

// Report describes whether the sender could take part in the next commit and the next election.
type Report struct {
	Term uint64 `json:"term"`
	// Commit is the last committed entry that the sender has stored. Only its first change causes a Report.
	Commit uint64 `json:"commit,omitempty"`
	// Problem is the reason why it could not, as far as it knows by itself.
	Problem string `json:"problem,omitempty"`
	// Replaying is set while it applies a backlog of entries or restores a snapshot.
	Replaying bool `json:"replaying,omitempty"`
	// WriteTime is how long a write to its disk takes, in nanoseconds. A change alone does not cause a report.
	WriteTime time.Duration `json:"write_time,omitempty"`
	// Hears lists the node IDs of the masters whose reports it receives.
	Hears []string `json:"hears,omitempty"`
	// Members is set by a leader. It maps each member's node ID to the reason why it is not in sync, or to "".
	Members map[string]string `json:"members,omitempty"`
	Details Details           `json:"details"`
	// Contacts holds its last contact with each of its last two leaders, newest first.
	Contacts []Contact `json:"contacts,omitempty"`
}

// Contact is a master's last contact with the leader of a term, and what it has seen since. Only the history uses it.
// Durations are in nanoseconds.
type Contact struct {
	// Term is 0 if the master has restarted since.
	Term uint64        `json:"term"`
	Age  time.Duration `json:"age"`
	// Leading is set if the master was that leader.
	Leading bool `json:"leading,omitempty"`
	// Watched is how long the master has since been running without a leader.
	Watched time.Duration `json:"watched,omitempty"`
	// Absent holds the addresses of the voters that it did not hear for much of that time, or whose closed ports
	// left no majority. CutOff is set unless it found all of their ports closed.
	Absent []string `json:"absent,omitempty"`
	CutOff bool     `json:"cut_off,omitempty"`
}

// Details holds facts about the sender that are only for display; adminapi.PeerDetails documents them.
type Details struct {
	DiskFreeBytes, CertificateExpiresMillis, LastBackupMillis, BackupIntervalMillis int64
}

// LeaderQuery identifies a leader process that the sender has seen exit. BootID is empty if the leader is only silent.
type LeaderQuery struct {
	Seq    uint64 `json:"seq"`
	BootID string `json:"boot_id"`
}

// LeaderReport describes a voter's view of a leader process, and its log.
type LeaderReport struct {
	Seq        uint64 `json:"seq"`        // from the query
	Exited     bool   `json:"exited"`     // the voter has its own proof that the process exited
	Leaderless bool   `json:"leaderless"` // the voter follows no leader, and so grants pre-votes
	Term       uint64 `json:"term"`
	LastIndex  uint64 `json:"last_index"`
	LastTerm   uint64 `json:"last_term"`
}

// TransferReport is a master's Hello.TransferTo at a moment after it received a TransferQuery.
type TransferReport struct {
	Seq uint64 `json:"seq"` // from the query
	To  string `json:"to"`
}

// ProbeQuery asks whether the receiver reaches the worker or driver that the replicated state has at an address.
type ProbeQuery struct {
	Seq  uint64 `json:"seq"`
	Host string `json:"host"`
	Port int32  `json:"port"`
}

// ProbeReport is the result of a standby's probe.
type ProbeReport struct {
	Seq      uint64 `json:"seq"`      // from the query
	Reached  bool   `json:"reached"`  // the process has responded
	Isolated bool   `json:"isolated"` // the sender gave up leadership a short while ago, because it had lost its peers
}

// Digest is the hash of the replicated state at a log index.
type Digest struct {
	Term  uint64 `json:"term,omitempty"` // the leader's current term; only in MajorityDigest
	Index uint64 `json:"index"`
	Hash  string `json:"hash"`
}

// WriteWatch writes one message.
func WriteWatch(w io.Writer, m WatchMessage) error {
	padded := struct {
		WatchMessage
		Padding string `json:"padding,omitempty"`
	}{WatchMessage: m}
	if m.Report != nil {
		padded.Padding = reportPadding
	}
	return writeFrame(w, nil, padded)
}

// ReadWatch reads one message. A message that only a later release knows reads as a ping.
func ReadWatch(r io.Reader) (m WatchMessage, err error) {
	err = readFrame(r, &m)
	return m, err
}

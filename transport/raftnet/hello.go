package raftnet

import (
	"errors"
	"fmt"
	"io"
	"time"
)

const (
	// Magic is the first byte of every connection between masters. Package portmux routes connections by it.
	Magic byte = 0xA7
	// ProtocolVersion is the second byte. It changes only if the handshake changes incompatibly.
	ProtocolVersion byte = 1

	// maxIdentityBytes limits the fields of a Hello that are quoted in refusals and in the log.
	maxIdentityBytes = 1 << 10
)

// Kind is the purpose of a connection.
type Kind string

const (
	// KindRaft carries the RPC stream of raft.NetworkTransport.
	KindRaft Kind = "raft"
	// KindWatch stays open and carries WatchMessage values. When it closes, the peer may have exited.
	KindWatch Kind = "watch"
	// KindProbe is closed after the handshake. The dialer only wants the peer's Hello.
	KindProbe Kind = "probe"
	// KindRPC carries one message of a Spark peer, which a standby passes on to the leader.
	KindRPC Kind = "rpc"
	// KindCall does the same for any other request, in the protocol of package forward.
	KindCall Kind = "call"
)

// Forwards reports whether the connection carries a client's request.
func (k Kind) Forwards() bool { return k == KindRPC || k == KindCall }

// Hello is the first message in each direction of a connection. It describes the sender.
type Hello struct {
	Kind Kind `json:"kind,omitempty"`
	// Target is the node ID that the dialer expects to reach. Empty accepts any.
	Target string `json:"target,omitempty"`
	// Client is the "ip:port" that the request of a forwarding connection came from.
	Client string `json:"client,omitempty"`
	// Refusal is set in the response of a node that refuses the connection.
	Refusal *Refusal `json:"refusal,omitempty"`

	// ClusterID is empty until the node joins a cluster.
	ClusterID string `json:"cluster_id"`
	// AutoJoin is set if the sender has no data, and a leader may give it the place of the voter at its address.
	// Releases up to 0.2.0, which do not reveal whether they await a restore, never set it.
	AutoJoin bool `json:"auto_join,omitempty"`
	// RestoredFrom holds the IDs of the other clusters whose backups the sender's cluster has restored.
	RestoredFrom []string `json:"restored_from,omitempty"`
	// SupersededBy is the ID of a cluster that has taken the place of the sender's, while the sender itself reaches it.
	SupersededBy string `json:"superseded_by,omitempty"`
	// NodeID identifies the data directory and BootID the process.
	NodeID string `json:"node_id"`
	BootID string `json:"boot_id"`
	// Address is the sender's own entry in its cluster list. Cluster is the whole list, sorted.
	Address string   `json:"address"`
	Cluster []string `json:"cluster"`
	WebURL  string   `json:"web_url"`
	RESTURL string   `json:"rest_url"`
	// Release is the sender's raftmaster version.
	Release string `json:"release"`
	// SettingsHash identifies the sender's WatchMessage.Settings, which are sent only to a peer that has others.
	SettingsHash string `json:"settings_hash,omitempty"`
	// MaxVersion is the newest fsm.ProtocolVersion that the sender supports, and ClusterVersion the one in use.
	MaxVersion     uint8 `json:"max_version"`
	ClusterVersion uint8 `json:"cluster_version"`
	// FailoverTimeout is how long the sender refuses to vote after it has acknowledged a request from a leader.
	FailoverTimeout time.Duration `json:"failover_timeout_ns"`

	// LastIndex is the end of the sender's log, or of its snapshot if that is newer.
	LastIndex uint64 `json:"last_index,omitempty"`
	// LeaderID is the leader known to the sender, if any.
	LeaderID string `json:"leader_id,omitempty"`
	// TransferTo is the node to which the sender is transferring leadership right now, if any.
	TransferTo string `json:"transfer_to,omitempty"`
	// Disk is the health of the sender's data directory.
	Disk DiskHealth `json:"disk,omitzero"`
}

// DiskHealth describes a master's disk. The zero value means healthy.
type DiskHealth struct {
	// Problem is one line for operators. It is set if the disk is unwritable or slow.
	Problem    string `json:"problem"`
	Unwritable bool   `json:"unwritable"`
}

// RefusalCode classifies a Refusal.
type RefusalCode string

// Refusal codes.
const (
	RefusedTLS          RefusalCode = "tls"           // the two sides do not authenticate in the same way
	RefusedSecret       RefusalCode = "secret"        // the shared secrets differ
	RefusedCertificate  RefusalCode = "certificate"   // the certificate is valid, but not for a master's address
	RefusedSelf         RefusalCode = "self"          // the node dialed itself under another name
	RefusedDuplicateID  RefusalCode = "duplicate_id"  // two processes have the same node ID
	RefusedOtherCluster RefusalCode = "other_cluster" // the cluster IDs differ
	RefusedWrongNode    RefusalCode = "wrong_node"    // the address belongs to another node than expected
	RefusedNotJoined    RefusalCode = "not_joined"    // one side has not joined the cluster
	RefusedClusterList  RefusalCode = "cluster_list"  // the cluster lists differ while the cluster is forming
	RefusedNotMember    RefusalCode = "not_member"    // the dialer is in neither the cluster list nor the configuration
	RefusedVersion      RefusalCode = "version"       // one side does not support the cluster's protocol version
	RefusedKind         RefusalCode = "kind"          // the kind of connection is unknown
)

// Refusal is the error for a connection that one of the two masters refused.
type Refusal struct {
	Code RefusalCode `json:"code"`
	// Reason is for operators. It names both masters, because both log it.
	Reason string `json:"reason"`
}

// Refusef returns a Refusal with a formatted reason.
func Refusef(code RefusalCode, format string, args ...any) *Refusal {
	return &Refusal{code, fmt.Sprintf(format, args...)}
}

// Error implements error.
func (r *Refusal) Error() string { return r.Reason }

// Is makes the refusals that concern credentials match ErrAuthentication.
func (r *Refusal) Is(target error) bool {
	credentials := r.Code == RefusedTLS || r.Code == RefusedCertificate || r.Code == RefusedSecret
	return credentials && target == ErrAuthentication
}

// CodeOf returns the code of the Refusal in err's chain, or "" if there is none.
func CodeOf(err error) RefusalCode {
	if r, ok := errors.AsType[*Refusal](err); ok {
		return r.Code
	}
	return ""
}

// WriteHello writes Magic, ProtocolVersion and h.
func WriteHello(w io.Writer, h Hello) error { return writeFrame(w, []byte{Magic, ProtocolVersion}, h) }

// ReadHello is the inverse of WriteHello. It reads nothing beyond the Hello.
func ReadHello(r io.Reader) (h Hello, err error) {
	var head [2]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return h, err
	}
	switch {
	case head[0] != Magic:
		return h, fmt.Errorf("%w: unexpected first byte %#x", ErrProtocol, head[0])
	case head[1] != ProtocolVersion:
		return h, fmt.Errorf("%w: handshake version %d, this release supports %d",
			ErrProtocol, head[1], ProtocolVersion)
	}
	if err := readFrame(r, &h); err != nil {
		return Hello{}, err
	}
	if len(string(h.Kind)+h.Target+h.ClusterID+h.NodeID+h.Address+h.Release) > maxIdentityBytes {
		return Hello{}, fmt.Errorf("%w: names and IDs exceed %d bytes", ErrProtocol, maxIdentityBytes)
	}
	if h.Refusal != nil && h.Refusal.Code == "" {
		return Hello{}, fmt.Errorf("%w: refusal without a code", ErrProtocol)
	}
	return h, nil
}

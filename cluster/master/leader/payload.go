package leader

import (
	"slices"

	"raftmaster/cluster/security/redact"
	"raftmaster/transport/spark/sparkmsg"
)

// Descriptions are stored as Java streams of their own. A peer can make one expensive to encode, for example with half
// a megabyte of small objects, so Service encodes it on the connection's goroutine before the Core sees the message.

// encodedRegistration is a RegisterApplication whose description has been encoded.
type encodedRegistration struct {
	*sparkmsg.RegisterApplication
	payload []byte
	err     error // why encoding failed
}

// encodedSubmission is a RequestSubmitDriver whose description has been encoded.
type encodedSubmission struct {
	*sparkmsg.RequestSubmitDriver
	encoded *encodedDriver // nil if the description is missing or did not come from the wire
}

// encodedDriver is the encoding of a driver description.
type encodedDriver struct {
	payload  []byte
	versions sparkmsg.WireVersionSet // the wire versions that can read payload
	err      error                   // why encoding failed
}

// encodeDescription wraps the two messages that carry a description, and returns any other message unchanged. It
// first strips the cluster's credentials, which must not be replicated.
func encodeDescription(msg sparkmsg.Message, secrets *redact.Redactor) sparkmsg.Message {
	switch m := msg.(type) {
	case *sparkmsg.RegisterApplication:
		r := &encodedRegistration{RegisterApplication: m}
		if m.AppDescription != nil {
			secrets.StripApplication(m.AppDescription)
			r.payload, r.err = m.AppDescription.MarshalPayload()
			r.RegisterApplication = &sparkmsg.RegisterApplication{
				AppDescription: schedulingFields(m.AppDescription), Driver: m.Driver,
			}
		}
		return r
	case *sparkmsg.RequestSubmitDriver:
		s := &encodedSubmission{RequestSubmitDriver: m}
		if m.DriverDescription != nil && m.DriverDescription.Graph != nil {
			m.DriverDescription = secrets.StripDriver(m.DriverDescription)
			s.encoded = encodeDriver(m.DriverDescription)
		}
		return s
	}
	return msg
}

// schedulingFields returns the part of a description that the master itself uses. The rest, once decoded, can take
// thirty times the memory of its encoding, so it is kept only as a payload.
func schedulingFields(d *sparkmsg.ApplicationDescription) *sparkmsg.ApplicationDescription {
	out := &sparkmsg.ApplicationDescription{
		Name: d.Name, User: d.User, AppUIURL: d.AppUIURL, MaxCores: d.MaxCores,
		InitialExecutorLimit: d.InitialExecutorLimit, DefaultProfile: d.DefaultProfile,
	}
	out.Command.Environment = sharingEnvironment(d.Command.Environment)
	out.DefaultProfile.Graph = nil
	out.DefaultProfile.TaskResources = nil
	if i := slices.IndexFunc(d.DefaultProfile.TaskResources, isTaskCPUs); i >= 0 {
		out.DefaultProfile.TaskResources = []sparkmsg.TaskResourceRequest{d.DefaultProfile.TaskResources[i]}
	}
	return out
}

func encodeDriver(desc *sparkmsg.DriverDescription) *encodedDriver {
	payload, err := desc.MarshalPayload()
	if err != nil {
		return &encodedDriver{err: err}
	}
	versions, err := sparkmsg.PayloadWireVersions(payload)
	return &encodedDriver{payload: payload, versions: versions, err: err}
}

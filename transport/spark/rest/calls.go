package rest

import (
	"errors"
	"net/http"

	"raftmaster/transport/internal/uibase"
)

// The operations that a standby names in its refusal, worded as in deploy/master/Master.scala.
const (
	opSubmit = "accept driver submissions"
	opKill   = "kill drivers"
	opStatus = "request driver status"
	opClear  = "clear completed drivers and applications"
)

func (h *Handler) create(r *http.Request, _ string) reply {
	reservation := h.reserveBody(r)
	defer reservation.Release()
	body, refused := h.readBody(r, reservation)
	if refused != nil {
		return *refused
	}
	req, err := decodeRequest(body)
	if err == nil {
		err = h.allowedResource(req)
	}
	if err != nil {
		return h.malformed(err)
	}
	desc, err := h.describe(req)
	if err != nil {
		return h.malformed(err)
	}
	ctx, cancel := backendContext(r)
	defer cancel()
	done, err := h.opts.Backend.Submit(ctx,
		Submission{Description: desc, ClientSparkVersion: req.ClientSparkVersion, Source: uibase.RemoteIP(r)})
	var notAlive *NotAliveError
	var invalid *InvalidError
	f := fields{"success": done.Success, "message": done.Message}
	switch {
	case errors.As(err, &notAlive):
		f["message"] = notAlive.message(opSubmit)
	case errors.As(err, &invalid):
		return h.malformed(err)
	case err != nil:
		h.opts.Log.Warn("outcome of driver submission is unknown", "error", err)
		// After a JSON response the client would submit to the next master too, which could start a second driver.
		const text = "The outcome of the submission is unknown: this master lost leadership or timed out. " +
			"Check whether the driver exists before submitting it again."
		return reply{status: http.StatusInternalServerError, text: text}
	case done.Success:
		f["submissionId"] = done.ID
	}
	if len(req.unknown) > 0 {
		f["unknownFields"] = req.unknown
	}
	return reply{status: http.StatusOK, fields: h.response("CreateSubmissionResponse", f)}
}

func (h *Handler) kill(r *http.Request, id string) reply {
	ctx, cancel := backendContext(r)
	defer cancel()
	done, err := h.opts.Backend.Kill(ctx, id)
	f := fields{"success": done.Success, "message": done.Message, "submissionId": id}
	return h.result("KillSubmissionResponse", opKill, f, err)
}

func (h *Handler) killAll(r *http.Request, _ string) reply {
	ctx, cancel := backendContext(r)
	defer cancel()
	done, err := h.opts.Backend.KillAll(ctx)
	return h.result("KillAllSubmissionResponse", opKill, fields{"success": done.Success, "message": done.Message}, err)
}

// clear fails on a standby with the text that sends a client to the next master. Spark's standby instead clears its own
// empty lists and reports success (G-73).
func (h *Handler) clear(r *http.Request, _ string) reply {
	ctx, cancel := backendContext(r)
	defer cancel()
	err := h.opts.Backend.Clear(ctx)
	return h.result("ClearResponse", opClear, fields{"success": true, "message": ""}, err)
}

// result builds the response to an idempotent call, which the client may retry if the outcome is unknown.
func (h *Handler) result(action, operation string, f fields, err error) reply {
	var notAlive *NotAliveError
	switch {
	case errors.As(err, &notAlive):
		f["success"], f["message"] = false, notAlive.message(operation)
	case err != nil:
		return h.unavailable(err)
	}
	return reply{status: http.StatusOK, fields: h.response(action, f)}
}

func (h *Handler) unavailable(err error) reply {
	h.throttle.Logger(h.opts.Log, "unavailable").Warn("REST request failed", "error", err)
	return h.failure(http.StatusServiceUnavailable, "This master lost leadership or timed out. Please retry.")
}

// status responds with the leader's answer or with 503. Pollers such as Airflow take a response with submissionId but
// without driverState, which Spark's standby sends, for the loss of the driver (S14).
func (h *Handler) status(r *http.Request, id string) reply {
	ctx, cancel := backendContext(r)
	defer cancel()
	st, err := h.opts.Backend.Status(ctx, id)
	if notAlive, ok := errors.AsType[*NotAliveError](err); ok {
		return h.failure(http.StatusServiceUnavailable, notAlive.message(opStatus))
	} else if err != nil {
		return h.unavailable(err)
	}
	f := fields{
		"submissionId":   id,
		"success":        st.Found,
		"driverState":    st.State,
		"workerId":       st.WorkerID,
		"workerHostPort": st.WorkerHostPort,
		"message":        statusMessage(st),
	}
	return reply{status: http.StatusOK, fields: h.response("SubmissionStatusResponse", f.without(""))}
}

func statusMessage(st DriverStatus) string {
	switch {
	case st.Exception == "":
		return st.Note
	case st.Note == "":
		return exceptionPrefix + st.Exception
	}
	return exceptionPrefix + st.Exception + "\n" + st.Note
}

const exceptionPrefix = "Exception from the cluster:\n"

func (h *Handler) readyz(r *http.Request, _ string) reply {
	ctx, cancel := backendContext(r)
	defer cancel()
	err := h.opts.Backend.Ready(ctx)
	if err == nil {
		return reply{status: http.StatusOK,
			fields: h.response("ReadyzResponse", fields{"success": true, "message": ""})}
	}
	text := "Master is not ready."
	var notAlive *NotAliveError
	if errors.As(err, &notAlive) && notAlive.Leader != "" {
		text += " " + notAlive.Leader
	}
	return h.failure(http.StatusServiceUnavailable, text)
}

// malformed responds to an invalid request. Like Spark's, the message starts with the exception class, but the reason
// follows in place of a stack trace (G-70).
func (h *Handler) malformed(err error) reply {
	return h.failure(http.StatusBadRequest, err.Error())
}

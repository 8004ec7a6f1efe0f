package masterui

import (
	"net/http"

	"raftmaster/transport/adminapi"
)

// sharingData is the data of the page of fair sharing.
type sharingData struct {
	adminapi.Sharing
	Rows adminapi.Page[adminapi.SharingUser]
}

func (h *Handler) sharingPage(r *http.Request, _ *view) (page, error) {
	d := &sharingData{Sharing: h.opts.Details.Sharing()}
	var err error
	d.Rows, err = selectRows(h, r, adminapi.Table[adminapi.SharingUser]{}, d.Users)
	return page{Template: "sharing", Data: d, Title: "Fair sharing", Section: "/apps/"}, err
}

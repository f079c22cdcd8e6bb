// SPDX-License-Identifier: Apache-2.0

// The routes that all kinds share.

package rest

import (
	"encoding/json"
	"net/http"
	"net/url"
)

func Path(plural, name string) string { return "/v1/" + plural + "/" + url.PathEscape(name) }

func (c *Client) Read(path string, result any) error {
	return c.Do(Request{Method: http.MethodGet, Path: path}, result)
}

func (c *Client) Post(path string, params, result any) error {
	body, err := json.Marshal(params)
	if err != nil {
		return err
	}
	return c.Do(Request{Method: http.MethodPost, Path: path, Body: body}, result)
}

// Delete fails if the object has another revision, and succeeds if it does not exist.
func (c *Client) Delete(plural, name string, revision json.Number) error {
	err := c.Do(Request{Method: http.MethodDelete, Path: Path(plural, name), Revision: revision}, nil)
	if StatusOf(err) == http.StatusNotFound {
		return nil
	}
	return err
}

// Get returns nil and no error if the object does not exist.
func Get[T any](c *Client, plural, name string) (*T, error) {
	var resource T
	if err := c.Read(Path(plural, name), &resource); StatusOf(err) == http.StatusNotFound {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	return &resource, nil
}

func List[T any](c *Client, plural string) ([]*T, error) {
	var all []*T
	for query := ""; ; {
		var page struct {
			Resources []*T
			Next      string
		}
		err := c.Read("/v1/"+plural+query, &page)
		if all = append(all, page.Resources...); err != nil || page.Next == "" {
			return all, err
		}
		query = "?after=" + url.QueryEscape(page.Next)
	}
}

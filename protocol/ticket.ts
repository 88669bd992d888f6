/**
 * A user who has logged in at a data server can get a *ticket* from it. With the ticket, the user logs in at
 * the coordinators and the http listeners, and need not send the real password there
 * (docs/operating/USERS.md, "Tickets").
 */
import * as v from 'valibot'
import type { SchemaOutput } from './json.ts'

export type UserTicket = SchemaOutput<typeof userTicketSchema>
export const userTicketSchema = v.object({
  user: v.string(),
  /** The text that replaces the user's password at the coordinators and the http listeners. */
  password: v.string(),
  /**
   * The ACL id, of the scheme `digest`, that has access to the cluster's tree of znodes. The CLI puts it into
   * the ACL of the znodes that it creates. Null if the user is not an admin of all keys, and so has no
   * access to the tree.
   */
  treeId: v.nullable(v.string()),
})

/**
 * The field `ca` that a data server sends along with a ticket: the certificate of the cluster's CA, in PEM.
 * The CLI uses it to verify the certificates of the coordinators and the http listeners.
 */
export const ticketReplyCaSchema = v.object({ ca: v.string() })

/** The field `grants` that a data server sends along with a ticket. A prefix has one character for each byte. */
export const ticketReplyGrantsSchema = v.object({ grants: v.array(v.object({ prefix: v.string() })) })

/**
 * A coordinator's verdict on a login with a ticket.
 * - `admin`: the ticket is valid, and its user is an admin. Only this verdict accepts the login.
 * - `refused`: the ticket is invalid, or its user is not an admin.
 * - `busy`: the coordinator does not know the user, but has not read all users yet. A retry may succeed.
 */
export type TicketVerdict = 'admin' | 'refused' | 'busy'

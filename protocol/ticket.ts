/**
 * The login that a data server gives a user for the other listeners (docs/operating/USERS.md, "Tickets").
 */
import * as v from 'valibot'
import type { SchemaOutput } from './json.ts'

export type UserTicket = SchemaOutput<typeof userTicketSchema>
export const userTicketSchema = v.object({
  user: v.string(),
  /** The text that replaces the user's password at the coordinators and the http listeners. */
  password: v.string(),
  /**
   * The `digest` id that the access lists of the cluster's znodes name. Null if the user is not an admin of
   * all keys, and so has no access to these znodes.
   */
  treeId: v.nullable(v.string()),
})

/**
 * The reply to a request for a ticket also has the CA's certificate, in PEM. A command uses it to verify the
 * certificates of the other listeners.
 */
export const ticketReplyCaSchema = v.object({ ca: v.string() })

/** A coordinator's verdict on a ticket. `busy` means that it has not read the users yet. */
export type TicketVerdict = 'admin' | 'refused' | 'busy'

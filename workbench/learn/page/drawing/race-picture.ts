/** Makes the picture of one protocol in a race. */
import {
  RACE_PROTOCOLS,
  type RaceConditions,
  type RaceProtocolName,
  replicaCountInMajoritySite,
  replicaIndexAtPosition,
} from '../race/conditions.ts'
import { type LaneView, MESSAGE_PURPOSES, type MessageBatchInFlight } from '../race/record.ts'
import {
  boldText,
  type Item,
  type Link,
  type Machine,
  type Message,
  type Picture,
  plainText,
  rowIfAny,
} from './picture.ts'

interface RaceMoment extends Pick<LaneView, 'members' | 'flying' | 'busy'> {
  readonly protocol: RaceProtocolName
  readonly conditions: RaceConditions
  readonly nowMs: number
  /** The two clients have a box each, or share one. */
  readonly clients:
    | { readonly type: 'separate'; readonly newestAnswers: LaneView['clients'] }
    | { readonly type: 'shared'; readonly title: string }
}

/** A replica that is busy for more than this share of the time cannot keep up. */
const SATURATED_SHARE = 0.92

/** Makes a picture in which each client has a box with its newest answer. */
export const racePicture = (moment: Omit<RaceMoment, 'clients'> & Pick<LaneView, 'clients'>): Picture =>
  raceMomentPicture({ ...moment, clients: { type: 'separate', newestAnswers: moment.clients } })

/** Makes a picture in which `moment.clients` says whether the clients have separate boxes or share one. */
export function raceMomentPicture(moment: RaceMoment): Picture {
  const { protocol, conditions, nowMs, members, flying, busy, clients } = moment
  const { replicas } = conditions
  const { writerRole } = RACE_PROTOCOLS[protocol]
  // Clients are numbered after the replicas. If they share a box, all of them get the first client's name.
  const firstClient = replicas
  const nameOf = (index: number) => String(clients.type === 'shared' ? Math.min(index, firstClient) : index)
  // Without a leader, all pairs are wired. A chain wires neighbours, and a leader is wired to all others.
  const sendersTo = (position: number) => {
    const earlier = members.slice(0, position)
    if (writerRole === null) return earlier
    return writerRole === 'head' ? earlier.slice(-1) : earlier.slice(0, 1)
  }
  const wires = members.flatMap((to, i) =>
    sendersTo(i).map((from): Link => ({ from: nameOf(from), to: nameOf(to), shape: 'wire' })),
  )
  const sharedClientBox = (title: string): Machine => ({
    name: nameOf(firstClient),
    kind: 'client',
    label: title,
    rows: [[plainText(title)]],
  })
  return {
    layout: 'race',
    machines: [
      ...busy.map((shares, replica) => replicaMachine(moment, replica, shares)),
      ...(clients.type === 'shared'
        ? [sharedClientBox(clients.title)]
        : clients.newestAnswers.map((newestAnswer, i) =>
            clientMachine(nameOf(firstClient + i), 'AB'.charAt(i), newestAnswer),
          )),
    ],
    links: wires,
    messages: flying.map((flight, id) => ({
      ...flightMessage(flight, { id, nowMs }),
      from: nameOf(flight.from),
      to: nameOf(flight.to),
    })),
  }
}

/** Returns the dot for a batch of messages. The name of each machine is the number of its process. */
export const flightMessage = (
  { from, to, purpose, sentMs, arrivesMs }: MessageBatchInFlight,
  { id, nowMs }: { readonly id: number; readonly nowMs: number },
): Message => ({
  id,
  from: String(from),
  to: String(to),
  tone: purpose,
  sign: '',
  share: Math.max(0, Math.min(1, (nowMs - sentMs) / (arrivesMs - sentMs))),
})

/** The titles of a replica that has crashed, and of one that runs but is not a member. */
const DEAD_TITLE = 'dead'
const NON_MEMBER_TITLE = 'out'

/** Returns the title of a replica's box: its role or its name, unless it is dead or not a member. */
function replicaTitle({ protocol, conditions, nowMs, members }: RaceMoment, replica: number): string {
  const { crash } = conditions
  const { writerRole } = RACE_PROTOCOLS[protocol]
  if (crash !== null && crash.atMs <= nowMs && replicaIndexAtPosition(crash.position, conditions) === replica)
    return DEAD_TITLE
  if (writerRole !== null && members[0] === replica) return writerRole
  if (writerRole === 'head' && members.at(-1) === replica) return 'tail'
  if (members.length > 0 && !members.includes(replica)) return NON_MEMBER_TITLE
  // With more than three replicas, many would have the same role, so they show their names instead.
  if (conditions.replicas > 3) return `n${replica + 1}`
  return writerRole === null
    ? 'replica'
    : { head: 'middle', leader: 'follower', primary: 'backup' }[writerRole]
}

/** @param shares - the shares of its time that the replica spends on each purpose. */
function replicaMachine(moment: RaceMoment, replica: number, shares: RaceMoment['busy'][number]): Machine {
  const { conditions, clients } = moment
  const title = replicaTitle(moment, replica)
  const isDead = title === DEAD_TITLE
  const percent = (share: number) => `${Math.round(100 * Math.min(1, share))} %`
  const total = shares.read + shares.write + shares.other
  const isSlow = conditions.slowness > 1 && replicaIndexAtPosition(conditions.slow, conditions) === replica
  const isFar = conditions.distanceMs > 0 && replica >= replicaCountInMajoritySite(conditions)
  const load = clients.type === 'shared' ? `${percent(total)} busy` : percent(total)
  const loadTone = total > SATURATED_SHARE ? 'bad' : 'soft'
  const hint = `This replica spends ${percent(shares.read)} of its time on reads, ${percent(shares.write)} on writes and ${percent(shares.other)} on other messages.`
  const parts = MESSAGE_PURPOSES.map((tone) => ({ tone, share: shares[tone] }))
  return {
    name: String(replica),
    kind: 'server',
    label: `${title}, ${percent(total)} busy`,
    isOut: isDead || title === NON_MEMBER_TITLE,
    ...(isFar && { tone: 'soft' }),
    rows: [
      [isDead ? boldText(title, 'bad') : plainText(title)],
      [{ type: 'bar', parts: isDead ? [] : parts, hint }],
      [isDead ? plainText('–') : plainText(load, loadTone)],
      ...rowIfAny([isSlow && boldText('slow', 'bad')]),
      ...rowIfAny([isFar && plainText('site B')]),
    ],
  }
}

function clientMachine(name: string, title: string, newestAnswer: LaneView['clients'][number]): Machine {
  return {
    name,
    kind: 'client',
    label: `client ${title}`,
    rows: [[{ ...newestAnswerText(title, newestAnswer), hint: `The newest answer of client ${title}` }]],
  }
}

function newestAnswerText(title: string, newestAnswer: LaneView['clients'][number]): Item {
  if (newestAnswer === null) return plainText(`client ${title}`)
  if (newestAnswer === 'waits') return plainText(`${title} waits`)
  return plainText(`${newestAnswer.kind} ${newestAnswer.tookMs} ms`, newestAnswer.kind)
}

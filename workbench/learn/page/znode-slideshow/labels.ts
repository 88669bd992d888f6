/** The labels (texts) and the looks (colours and signs) of ZooKeeper's messages in a slideshow. */
import {
  ANY_VERSION,
  WATCH_EVENT_TYPES,
  type ZkRequest,
  type ZkResponse,
} from '../../../../protocol/zookeeper/ops.ts'
import type { WatcherEvent } from '../../../../protocol/zookeeper/records.ts'
import type { MessageLook } from '../drawing/picture.ts'

export const znodeDataText = (data: Uint8Array | null): string =>
  data === null ? '' : new TextDecoder().decode(data)

export function znodeRequestLabel(request: ZkRequest): string {
  switch (request.type) {
    case 'create':
    case 'delete':
    case 'sync':
      return `${request.type} ${request.path}`
    case 'setData':
      return `set ${request.path} = ${znodeDataText(request.data)}${request.version === ANY_VERSION ? '' : ` if version ${request.version}`}`
    case 'setWatches':
      return `watch ${request.data.join(' ')} since zxid ${request.relativeZxid}`
    case 'getData':
    case 'exists':
    case 'getChildren':
      return `${request.type === 'getData' ? 'get' : request.type} ${request.path}${request.watch ? ', watch' : ''}`
    default:
      return request.type
  }
}

/** @param withVersion - whether a `getData` response also shows the znode's `dataVersion`. */
export function znodeResponseLabel(response: ZkResponse | null, withVersion: boolean): string {
  switch (response?.type) {
    case 'getData':
      return `${znodeDataText(response.data)}${withVersion ? `, version ${response.stat.version}` : ''}`
    case 'exists':
      return 'it is there'
    case 'getChildren':
      return response.children.join(' ')
    case 'create':
      return `created ${response.path}`
    case 'setData':
      return `version ${response.stat.version}`
    default:
      return 'ok'
  }
}

export function znodeRequestLook(request: ZkRequest): MessageLook {
  if (request.type === 'setData') return { tone: 'write', sign: znodeDataText(request.data) }
  if (request.type === 'create') return { tone: 'write', sign: '+' }
  if (request.type === 'delete') return { tone: 'write', sign: '−' }
  return { tone: request.type === 'sync' || request.type === 'setWatches' ? 'query' : 'read', sign: '?' }
}

export function znodeResponseLook(response: ZkResponse | null): MessageLook {
  if (response?.type === 'getData') return { tone: 'read', sign: znodeDataText(response.data) }
  return { tone: response?.type === 'exists' ? 'read' : 'ack', sign: '✓' }
}

/** The words for the names in `WATCH_EVENT_TYPES`. The other names are shown as they are. */
const EVENT_WORDS: Readonly<Record<string, string>> = {
  dataChanged: 'changed',
  childrenChanged: 'has other children',
}

export function watchEventLabel({ type, path }: WatcherEvent): string {
  const name = Object.entries(WATCH_EVENT_TYPES).find(([, code]) => code === type)?.[0] ?? 'changed'
  return `${path} ${EVENT_WORDS[name] ?? name}`
}

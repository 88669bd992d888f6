/** Adapts the exports of a JavaScript or TypeScript file to the grader's line protocol. */
import { unreachable } from '../../../protocol/invariants.ts'
import {
  type CreateReplica,
  type LabNumber,
  NotGradableError,
  type Out,
  type StudentLogBackup,
  type StudentReplica,
} from './contract.ts'
import type { StudentReplicaEffect, StudentReplicaInputEvent } from './protocol.ts'

export type StudentModuleExports = Readonly<Record<string, unknown>>

/** @throws {NotGradableError} an export is missing. */
export function detectLabNumber(student: StudentModuleExports): LabNumber {
  const { lab } = student
  if (lab !== 1 && lab !== 2 && lab !== 3 && lab !== 4)
    throw new NotGradableError('the file must say which lab it is: export const lab = 1, 2, 3 or 4')
  for (const name of lab === 4 ? ['onAppendEntries', 'nextIndexAfter'] : ['createReplica'])
    if (typeof student[name] !== 'function')
      throw new NotGradableError(
        `the file must export a function ${name}; docs/learning/labs/skeletons has one to begin with`,
      )
  return lab
}

/**
 * @returns a function that handles one line from the grader, which describes an event. It writes one line for
 * each effect of the replica, such as sending a message.
 */
export function adaptModuleToLineProtocol(
  student: StudentModuleExports,
  write: (line: string) => void,
): (line: string) => void {
  const code = student as unknown as StudentLogBackup & { readonly createReplica: CreateReplica }
  const emit = (effect: StudentReplicaEffect) => write(JSON.stringify(effect, rejectNonJson))
  const out: Out = {
    send: (to, message) => emit({ type: 'send', to, message }),
    reply: (request, value) => emit({ type: 'reply', request, value }),
    refuse: (request) => emit({ type: 'refuse', request }),
    caughtUp: (epoch) => emit({ type: 'caught-up', epoch }),
  }
  let replica: StudentReplica
  const handle = (event: StudentReplicaInputEvent): StudentReplicaEffect => {
    switch (event.type) {
      case 'append-entries':
        return { ...code.onAppendEntries(event.log, event.message), type: 'append-reply' }
      case 'refusal':
        return { type: 'next-index', nextIndex: code.nextIndexAfter(event.log, event.nextIndex, event.reply) }
      case 'start':
        replica = code.createReplica(event.self, out)
        break
      case 'config':
        replica.onConfig({ epoch: event.epoch, members: event.members, joining: event.joining })
        break
      case 'put':
        replica.onPut(event.request, event.key, event.value)
        break
      case 'get':
        replica.onGet(event.request, event.key)
        break
      case 'message':
        replica.onMessage(event.from, event.message)
        break
      default:
        return unreachable(event)
    }
    return { type: 'done', log: replica.log(), versions: replica.versions?.() ?? [] }
  }
  return (line) => {
    try {
      emit(handle(JSON.parse(line) as StudentReplicaInputEvent))
    } catch (error) {
      emit({ type: 'error', text: `threw ${error}` })
    }
  }
}

/** Refuses values that JSON would silently turn into something else. */
function rejectNonJson(name: string, value: unknown): unknown {
  const isLostInJson = typeof value === 'number' ? !Number.isFinite(value) : typeof value === 'function'
  if (isLostInJson || value instanceof Map || value instanceof Set)
    throw new Error(`"${name}" cannot be sent as JSON: use arrays, plain objects, strings and finite numbers`)
  return value
}

import { expect, test } from 'vitest'
import { DamageTracker, type DataServerForDamage } from '../../server/hosting/damage-tracker.ts'

test('the status is given even if no file descriptor is left to list the files that lie aside', () => {
  const listAside = () => {
    throw Object.assign(new Error('too many open files'), { code: 'EMFILE', syscall: 'scandir' })
  }
  const server = { ports: { damage: { marks: () => [], listAside } } } as unknown as DataServerForDamage
  expect(new DamageTracker(server).status.aside).toEqual([])
})

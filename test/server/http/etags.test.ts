import { expect, test } from 'vitest'
import { ETags } from '../../../server/http/etags.ts'

// An ETag has the first part of the cluster id, and the version of the key. A bare ETag has only the version.
test.each([
  { areBare: true, written: '"7"', matching: ['"7"', '"5f1c09ab-7"'] },
  { areBare: false, written: '"5f1c09ab-7"', matching: ['"5f1c09ab-7"'] },
])('a node that writes $written accepts only $matching', ({ areBare, written, matching }) => {
  const etags = new ETags('5f1c09ab-0000', areBare)
  const all = ['"7"', '"5f1c09ab-7"', '"5f1c09ab-8"', '"00000000-7"']
  expect(etags.quoted(7)).toBe(written)
  expect(all.filter((tag) => etags.namesVersion(tag, 7))).toEqual(matching)
  expect(all.filter((tag) => etags.demandedVersion(tag) === 7)).toEqual(matching)
})

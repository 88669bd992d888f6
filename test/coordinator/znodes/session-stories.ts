/** Orders of events at the tree that are too rare for random runs. apply.test.ts and the mutants run them. */
import assert from 'node:assert/strict'
import { ZK_ERRORS } from '../../../protocol/zookeeper/errors.ts'
import { openTree } from './tree-driver.ts'

export const SESSION_STORIES = {
  async 'a connection that lost the session never gets it back by a late copy of its resume'() {
    const { driver, session } = openTree()
    const resumes = (member: number, connection: number) => {
      const { err, opened } = driver.move(session, { member, connection })
      assert.deepEqual([err, opened], err === 0 ? [0, session] : [ZK_ERRORS.SessionMoved, 0n])
      return err === 0
    }
    assert.ok(resumes(1, 2) && resumes(2, 1))
    assert.ok(!resumes(1, 1) && !resumes(1, 2), 'an old connection gets the session back')
    assert.ok(resumes(2, 1) && resumes(1, 3))
  },
} as const

/**
 * Grades the Python skeleton of lab 2 and its solution with 2 seeds. all-seeds.long.test.ts uses all seeds.
 */
import { testSkeleton } from './skeletons.ts'

testSkeleton('lab-2.py', 2)

import { testSkeleton } from './skeletons.ts'

testSkeleton('lab-2.py', 2)
